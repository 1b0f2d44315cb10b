internal import Glibc

/// A `Mutex` whose waiters sleep, for a lock that may be held while a megabyte is written.
///
/// Who waits for the standard library's `Mutex` spins in the kernel, for as long as its owner runs.
///
/// `@unchecked Sendable`: the value is touched under the lock alone.
@safe public struct SleepingMutex<Value: Sendable>: ~Copyable, @unchecked Sendable {
    @usableFromInline let value = UnsafeMutablePointer<Value>.allocate(capacity: 1)
    @usableFromInline let lock = PosixMutex()

    public init(_ initial: consuming Value) { unsafe value.initialize(to: initial) }

    deinit { unsafe value.deinitialize(count: 1).deallocate() }

    /// Lends the value to one thread at a time. To call it again inside `body` stops the process.
    @inlinable public func withLock<Result, Failure: Error>(
        _ body: (inout Value) throws(Failure) -> Result
    ) throws(Failure) -> Result {
        lock.take()
        defer { lock.release() }
        return unsafe try body(&value.pointee)
    }
}

@usableFromInline @safe struct PosixMutex: ~Copyable {
    private let mutex = UnsafeMutablePointer<pthread_mutex_t>.allocate(capacity: 1)

    init() {
        var kind = pthread_mutexattr_t()
        unsafe pthread_mutexattr_init(&kind)
        unsafe pthread_mutexattr_settype(&kind, CInt(PTHREAD_MUTEX_ERRORCHECK))
        unsafe pthread_mutex_init(mutex, &kind)
    }

    deinit { unsafe mutex.deallocate() }

    @usableFromInline func take() {
        let code = unsafe pthread_mutex_lock(mutex)
        precondition(code == 0, "a thread takes a lock that it holds")
    }

    @usableFromInline func release() { unsafe pthread_mutex_unlock(mutex) }
}
