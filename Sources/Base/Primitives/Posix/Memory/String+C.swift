internal import CApusPlatform

extension String {
    /// What a C function writes into the memory that `fill` gets, up to its first zero. The function's
    /// own result is ignored, so the text is empty if it writes nothing.
    @safe package init<Ignored>(
        filledUpTo size: Int, by fill: (UnsafeMutablePointer<CChar>?, _ size: Int) -> Ignored
    ) {
        var memory = [CChar](repeating: 0, count: size)
        // Safe: the pointer is not used after the call.
        _ = unsafe memory.withUnsafeMutableBufferPointer { unsafe fill($0.baseAddress, size) }
        self.init(decoding: memory.prefix { $0 != 0 }.map(UInt8.init(bitPattern:)), as: UTF8.self)
    }

    /// Copies and frees a text that `CPlatform` has allocated.
    init?(taking text: UnsafeMutablePointer<CChar>?) {
        guard let text = unsafe text else { return nil }
        defer { unsafe apus_free(text) }
        unsafe self.init(cString: text)
    }
}
