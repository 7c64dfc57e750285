# shellcheck shell=bash
extension
workload triage
