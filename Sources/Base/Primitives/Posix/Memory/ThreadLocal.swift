internal import CApusPlatform

/// One object for each thread, which is released when its thread ends. The slot itself is never
/// freed, so keep it in a static property.
struct ThreadLocal<Value: AnyObject>: Sendable {
    private let slot: UInt

    init() {
        var slot: UInt = 0
        let result = unsafe apus_create_thread_slot(
            {
                if let value = unsafe $0 { unsafe Unmanaged<AnyObject>.fromOpaque(value).release() }
            },
            &slot)
        precondition(result == 0, "no thread-local storage is left")
        self.slot = slot
    }

    /// The calling thread's object, which `create` returns at the first call.
    func value(or create: () -> Value) -> Value {
        // Safe: the slot holds nothing but the retained `Value` that is stored below.
        if let value = unsafe apus_thread_value(slot) {
            return unsafe Unmanaged<Value>.fromOpaque(value).takeUnretainedValue()
        }
        let value = create()
        unsafe apus_set_thread_value(slot, Unmanaged.passRetained(value).toOpaque())
        return value
    }
}
