# shellcheck shell=bash
extension
workload mortality
islands north south
run_islands
