# shellcheck shell=bash
extension
