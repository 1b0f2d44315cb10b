internal import Glibc

/// One object for each thread, which is released when its thread ends. The slot itself is never
/// freed, so keep it in a static property.
struct ThreadLocal<Value: AnyObject>: Sendable {
    private let key: pthread_key_t

    init() {
        var key = pthread_key_t()
        let code = unsafe pthread_key_create(&key) { value in
            if let value = unsafe value { unsafe Unmanaged<AnyObject>.fromOpaque(value).release() }
        }
        precondition(code == 0, "no thread-local storage is left")
        self.key = key
    }

    /// The calling thread's object, which `create` returns at the first call.
    func value(or create: () -> Value) -> Value {
        // Safe: the slot holds nothing but the retained `Value` that is stored below.
        if let value = unsafe pthread_getspecific(key) {
            return unsafe Unmanaged<Value>.fromOpaque(value).takeUnretainedValue()
        }
        let value = create()
        unsafe pthread_setspecific(key, Unmanaged.passRetained(value).toOpaque())
        return value
    }
}
