# shellcheck shell=bash
extension
workload triage
islands clinic-north
