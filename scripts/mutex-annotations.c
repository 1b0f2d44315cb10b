// Tells ThreadSanitizer about contended locks. `scripts/test --long` links this with `--wrap`.
//
// Swift's Mutex takes a free lock with an inlined atomic, which the sanitizer sees. A contended lock
// goes through the standard library and the kernel, which it does not see, so it would report every
// access under that lock as a race.
#include <sanitizer/tsan_interface.h>
#include <stdint.h>

#define SWIFT_METHOD __attribute__((swiftcall))
#define SELF __attribute__((swift_context))
#define LOCK "$s15Synchronization12_MutexHandleV9_lockSlowyys6UInt32VF"
#define UNLOCK "$s15Synchronization12_MutexHandleV11_unlockSlowyyF"

SWIFT_METHOD void real_lock(uint32_t thread, SELF void *mutex) __asm__("__real_" LOCK);
SWIFT_METHOD void real_unlock(SELF void *mutex) __asm__("__real_" UNLOCK);
SWIFT_METHOD void annotated_lock(uint32_t thread, SELF void *mutex) __asm__("__wrap_" LOCK);
SWIFT_METHOD void annotated_unlock(SELF void *mutex) __asm__("__wrap_" UNLOCK);

SWIFT_METHOD void annotated_lock(uint32_t thread, SELF void *mutex) {
    real_lock(thread, mutex);
    __tsan_acquire(mutex);
}

SWIFT_METHOD void annotated_unlock(SELF void *mutex) {
    __tsan_release(mutex);
    real_unlock(mutex);
}
