package import ApusPrimitives

/// CRC-32 as gzip uses it (RFC 1952, section 8).
///
/// Long input is first shortened without tables. The polynomial divides x^300 + x^155 + x^117 + x^89 + 1, and so
/// its eighth power, in which every exponent counts bytes. So the sum stays the same if a byte is taken away and
/// added to the four bytes that lie 145, 183, 211 and 300 bytes after it. That is done for 16 bytes at a time.
enum CRC32 {
    private typealias Word = SIMD16<UInt8>

    private static let tables = CRCTables(polynomial: 0xedb8_8320)
    private static var degree: Int { 300 }
    /// Bytes that are folded between two moves of the window.
    private static var stride: Int { 4096 }

    static func checksum(_ bytes: UnsafeRawBufferPointer) -> UInt32 {
        guard let input = bytes.baseAddress, bytes.count >= 3 * degree else {
            return unsafe tables.checksum(bytes)
        }
        let size = degree + stride
        return unsafe withUnsafeTemporaryAllocation(byteCount: size, alignment: 16) { scratch in
            guard let window = scratch.baseAddress else { return unsafe tables.checksum(bytes) }
            let rest = unsafe fold(input, count: bytes.count, in: window)
            // The first four bytes have been inverted already.
            return unsafe tables.checksum(rest, continuing: .max)
        }
    }

    /// Returns a little more than `degree` bytes that have the same remainder.
    ///
    /// Safe: `window` has room for the `degree` bytes that were folded last, and then for a stride or for the rest.
    /// Words are read from the input only below `count - degree`.
    private static func fold(
        _ input: UnsafeRawPointer, count: Int, in window: UnsafeMutableRawPointer
    ) -> UnsafeRawBufferPointer {
        let (first, end) = unsafe (window + degree, (count - degree) & ~15)
        unsafe window.initializeMemory(as: UInt8.self, repeating: 0, count: degree)
        // Only the first four bytes get anything from here: the sum begins with all bits set.
        unsafe window.storeBytes(of: .max, as: UInt32.self)
        @inline(__always) func carried(to place: UnsafeMutableRawPointer) -> Word {
            let near =
                unsafe (place - 145).loadUnaligned(as: Word.self)
                ^ (place - 183).loadUnaligned(as: Word.self)
            let far =
                unsafe (place - 211).loadUnaligned(as: Word.self)
                ^ (place - 300).loadUnaligned(as: Word.self)
            return near ^ far
        }
        var done = 0
        while done < end {
            let step = min(stride, end - done)
            var index = 0
            while index < step {
                let word = unsafe (input + done + index).loadUnaligned(as: Word.self)
                unsafe (first + index).storeBytes(
                    of: word ^ carried(to: first + index), as: Word.self)
                index &+= 16
            }
            unsafe window.copyMemory(from: window + step, byteCount: degree)
            done += step
        }
        // The rest only receives: zeros stand in its place, and it is put together after them.
        let (rest, left) = unsafe (first + 2 * degree, count - end)
        unsafe first.initializeMemory(as: UInt8.self, repeating: 0, count: 2 * degree)
        unsafe rest.initializeMemory(as: UInt8.self, repeating: 0, count: 2 * degree)
        unsafe rest.copyMemory(from: input + end, byteCount: left)
        for index in Swift.stride(from: 0, to: left, by: 16) {
            let word = unsafe (rest + index).loadUnaligned(as: Word.self)
            unsafe (rest + index).storeBytes(of: word ^ carried(to: first + index), as: Word.self)
        }
        return unsafe UnsafeRawBufferPointer(start: rest, count: left)
    }
}

extension Bytes {
    /// CRC-32 as gzip has it, which messages before format 2 carry, too.
    package var crc32: UInt32 { unsafe withUnsafeBytes { unsafe CRC32.checksum($0) } }
}
