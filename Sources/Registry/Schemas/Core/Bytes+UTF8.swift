internal import ApusPrimitives

extension Bytes {
    /// Whether `text` would give a string. For ASCII it builds none.
    var isUTF8: Bool {
        // Safe: the memory is only read, inside the closure.
        unsafe withUnsafeBytes { unsafe $0.reduce(0, |) < 0x80 } || text != nil
    }
}
