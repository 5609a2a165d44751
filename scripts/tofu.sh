#!/bin/bash
# Finds OpenTofu for the tests of the provider, or puts conda-forge's build into $VZ_CACHE/opentofu.
set -euo pipefail
here=$(cd "$(dirname "${BASH_SOURCE[0]}")" && pwd)
# shellcheck source=common.sh
. "$here/common.sh"

version=1.11.5
oldest=1.11 # write-only attributes
dir=$VZ_CACHE/opentofu

if ! tofu=$(PATH=$PATH:$dir/bin command -v tofu); then
	if ! command -v micromamba >/dev/null; then
		warn opentofu "e2e/tofu will fail: put tofu (OpenTofu $oldest or newer) into PATH, or install micromamba and run this again"
		exit 0
	fi
	mkdir -p "$VZ_CACHE/log"
	rm -rf "$dir" # what an interrupted run has left
	quiet "$VZ_CACHE/log/opentofu.log" micromamba create -y -p "$dir" -c conda-forge "opentofu=$version"
	tofu=$dir/bin/tofu
fi
have=$(TF_CLI_CONFIG_FILE=/dev/null CHECKPOINT_DISABLE=1 "$tofu" version | sed -n '1s/^OpenTofu v//p')
dpkg --compare-versions "${have:-0}" ge "$oldest" || warn opentofu "e2e/tofu will fail: it needs OpenTofu $oldest or newer"
say opentofu "$tofu $have"
