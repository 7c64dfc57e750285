# shellcheck shell=bash
extension
islands clinic
