// What Apus asks of the operating system, except sockets (CSockets) and child processes (CChildren).
//
// These headers show Swift no type or function of the C library, only its error numbers. So the Swift code is
// the same on every system, and what compiles here compiles there. README.md says which file implements what.
//
// Unless its comment says otherwise, a call that fails returns the negative of its error number, and a call
// that a signal interrupts is repeated. Every descriptor is closed on exec, and none is 0, 1 or 2.
#ifndef APUS_CPLATFORM_H
#define APUS_CPLATFORM_H

#ifdef __linux__
#include <features.h>
#endif

// Durability and locking rest on what each system's calls promise, so a build for any other system stops here.
#if !(defined(__linux__) && defined(__GLIBC__)) && !defined(__ENVIRONMENT_MAC_OS_X_VERSION_MIN_REQUIRED__)
#error "Apus builds only on Linux with glibc and on macOS. On another system, use a Linux container."
#else

#include "cplatform_addresses.h"
#include "cplatform_files.h"
#include "cplatform_memory.h"
#include "cplatform_process.h"
#include <errno.h>

#endif
#endif
