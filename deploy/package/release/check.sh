#!/usr/bin/env bash
# `make release-check`: fails unless TAG is the version of this checkout.
# shellcheck source=deploy/package/release/common.sh
. "$(dirname "$0")/common.sh"

check_tag
