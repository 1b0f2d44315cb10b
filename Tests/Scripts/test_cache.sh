#!/usr/bin/env bash
# Checks that scripts/cache reuses a module only if nothing that it is compiled from has changed.
# It works on a small package with a C header, in a cache of its own.
set -euo pipefail
scripts="$(cd "$(dirname "${BASH_SOURCE[0]}")/../../scripts" && pwd)"
scratch="$(mktemp -d)"
trap 'rm -rf "$scratch"' EXIT
export APUS_CACHE="$scratch/cache"
unset APUS_CACHE_MB

mkdir -p "$scratch"/first/{scripts,Tests,Sources/{CNumber/include,probe}}
cd "$scratch/first"
cp "$scripts"/{cache,setup,test-main.swift} scripts
cat >Package.swift <<'END'
// swift-tools-version: 6.2
import PackageDescription
let package = Package(
    name: "apus",
    targets: [.target(name: "CNumber"), .executableTarget(name: "probe", dependencies: ["CNumber"])])
END
# No C file includes the header, so only the Swift compiler can notice its change.
echo '#define NUMBER 1' >Sources/CNumber/include/number.h
echo 'int unused;' >Sources/CNumber/number.c
cat >Sources/probe/main.swift <<'END'
import CNumber
#if LOUD
print("WORD", NUMBER)
#else
print("word", NUMBER)
#endif
END

passed=0
# expect CASE HOW PRINTED FLAG... : builds the probe, which must be "compiled" or "reused", and runs it.
expect() {
    local printed how=reused
    # shellcheck disable=SC2016
    printed="$(scripts/cache run bash -c 'source scripts/setup
        swift_quick -Xswiftc -Rcache-compile-job "$@" >&2 && "$quick_bin/probe"' scripts/probe "${@:4}" 2>"$scratch/log")" || true
    if grep -q 'cache miss.*main\.swift' "$scratch/log"; then how=compiled; fi
    if [ "$how: $printed" != "$2: $3" ]; then
        cat "$scratch/log"
        echo "$1: expected '$2: $3', but got '$how: $printed'"
        exit 1
    fi
    passed=$((passed + 1))
}

# edit FILE SCRIPT : changes a file, but neither its size nor its time.
edit() {
    touch -r "$1" "$scratch/time"
    sed -i "$2" "$1"
    touch -r "$scratch/time" "$1"
}

expect "an empty cache" compiled "word 1"
cp -r . "$scratch/second checkout"
cd "$scratch/second checkout"
expect "another checkout" reused "word 1"
edit Sources/CNumber/include/number.h s/1/2/
expect "a changed header" compiled "word 2"
edit Sources/probe/main.swift s/word/ward/
expect "a changed Swift file" compiled "ward 2"
expect "a changed flag" compiled "WORD 2" -Xswiftc -DLOUD
cd "$scratch/first"
expect "the first checkout again" reused "word 1"
APUS_CACHE_MB=0 expect "a cache over its limit" compiled "word 1"
(cd "$APUS_CACHE/apus-compilations" && flock lock sh -c 'echo "another boot" >unsynced')
expect "a power cut during a run" compiled "word 1"
scripts/cache clear
expect "a cache that was cleared" compiled "word 1"

status=0
scripts/cache run sh -c 'exit 7' 2>/dev/null || status=$?
[ "$status" -eq 7 ] || { echo "a command's exit code 7 became $status" && exit 1; }
echo "$((passed + 1)) passed, 0 failed"
