extension UInt8 {
    /// The value of this ASCII character as a hexadecimal digit, in either case.
    @inlinable public var hexadecimalValue: UInt8? {
        if self &- 0x30 < 10 { return self &- 0x30 }
        let letter = (self | 0x20) &- 0x61
        return letter < 6 ? letter + 10 : nil
    }
}
