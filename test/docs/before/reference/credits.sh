# shellcheck shell=bash
extension
workload triage
islands island-a island-b island-c
