# shellcheck shell=bash
# What .ci/run and .ci/unit share.
# shellcheck disable=SC2034

readonly tools=${XDG_CACHE_HOME:-$HOME/.cache}/trellis-ci
readonly compiler_gc=400 # GOGC of compilers and analysers, which trades memory for time

export PIP_DISABLE_PIP_VERSION_CHECK=1 DEBIAN_FRONTEND=noninteractive GORACE=atexit_sleep_ms=0
export PATH=$tools/bin:$tools/python/bin:$tools/node/node_modules/.bin:$PATH:/usr/sbin
# Go turns cgo off by itself on a machine without a C compiler. So the units share what the README's command compiles.
export CGO_ENABLED=0
