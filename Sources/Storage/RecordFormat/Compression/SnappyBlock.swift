/// The raw block format of snappy: literals, and copies from what was already written.
///
/// Works on lent memory for speed; each length and distance is compared with what is left on both
/// sides before a byte moves.
enum SnappyBlock {
    /// Bytes that a block may have beyond its content.
    static func overhead(_ size: Int) -> Int { 32 + size / 6 }

    /// Writes a block's content to `target`, from `start` up to exactly `end`.
    ///
    /// `source` begins after the block's size. The caller has reserved the slack of `CappedOutput`
    /// after `end`; what is written there is rubbish.
    static func decode(
        _ source: UnsafeRawBufferPointer, into target: UnsafeMutableRawBufferPointer,
        from start: Int, upTo end: Int
    ) throws(CompressionError) {
        var input = 0
        var output = start
        while input < source.count {
            if source.count - input >= margin, end - output >= margin {
                unsafe decodeQuickly(
                    source, at: &input, into: target, at: &output, within: start..<end)
                if input == source.count { break }
            }
            let tag = unsafe Int(source[input])
            input += 1
            var distance = 0
            var count = (tag >> 2) + 1
            switch tag & 3 {
            case 0:
                if count > 60 {
                    let width = count - 60
                    count = unsafe try number(source, at: input, width: width) + 1
                    input += width
                }
                guard count <= source.count - input else { throw .truncated(.snappy) }
                guard count <= end - output else { throw sizeMismatch }
                unsafe target.copy(source, from: input, count: count, to: output)
                input += count
                output += count
                continue
            case 1:
                count = (tag >> 2) & 7 + 4
                distance = unsafe try (tag >> 5) << 8 | number(source, at: input, width: 1)
                input += 1
            case 2:
                distance = unsafe try number(source, at: input, width: 2)
                input += 2
            default:
                distance = unsafe try number(source, at: input, width: 4)
                input += 4
            }
            guard distance > 0, distance <= output - start else {
                throw .corrupt(.snappy, "distance \(distance) reaches before the content")
            }
            guard count <= end - output else { throw sizeMismatch }
            unsafe target.copyMatch(to: output, distance: distance, count: count)
            output += count
        }
        guard output == end else { throw sizeMismatch }
    }

    /// A tag and 64 bytes, which is the most that one element of `decodeQuickly` reads or writes.
    private static var margin: Int { 65 }

    /// By tag: the element's length in the low byte, and above it the part of its distance that the tag holds.
    /// A literal has the distance 256, so that it passes for a copy without overlap. The length is 0 for a long
    /// literal, and for a copy with a distance of four bytes.
    private static let elements: [UInt16] = (0..<256 as Range<UInt16>).map { tag in
        switch tag & 3 {
        case 0: tag >> 2 < 60 ? 256 + tag >> 2 + 1 : 0
        case 1: (tag >> 5) << 8 | ((tag >> 2) & 7 + 4)
        case 2: tag >> 2 + 1
        default: 0
        }
    }

    /// Decodes short literals and valid copies, for as long as neither side is near its end. `decode` does all others.
    ///
    /// Literals and copies take the same path, because a processor cannot guess which comes next.
    ///
    /// Safe: a round begins only with `margin` bytes left on both sides, and a copy's distance is checked.
    @inline(__always) private static func decodeQuickly(
        _ source: UnsafeRawBufferPointer, at input: inout Int,
        into target: UnsafeMutableRawBufferPointer, at output: inout Int, within content: Range<Int>
    ) {
        guard let block = source.baseAddress, let memory = target.baseAddress else { return }
        var (from, to) = unsafe (block + input, memory + output)
        let (lastFrom, lastTo) = unsafe (
            block + source.count - margin, memory + content.upperBound - margin
        )
        let first = unsafe memory + content.lowerBound
        unsafe elements.withUnsafeBufferPointer { elements in
            while unsafe from <= lastFrom, unsafe to <= lastTo {
                let tag = unsafe Int(from.load(as: UInt8.self))
                let (kind, element) = unsafe (tag & 3, Int(elements[tag]))
                // All bits set for a literal, and none for a copy.
                let literal = (kind &- 1) &>> 63
                let following = unsafe UInt16(
                    littleEndian: from.loadUnaligned(fromByteOffset: 1, as: UInt16.self))
                let count = element & 0xff
                let distance = (element &- count) | Int(following) & (1 &<< (8 &* kind) &- 1)
                if _slowPath(unsafe count == 0 || distance & ~literal > to - first) { break }
                if _slowPath(distance < count) {
                    if distance == 0 { break }
                    unsafe to.copyMatch(distance: distance, count: count)
                } else {
                    let toLiteral = unsafe (from + 1) - UnsafeRawPointer(to)
                    let origin = unsafe to + (toLiteral & literal | (0 &- distance) & ~literal)
                    unsafe to.copy(SIMD32<UInt8>.self, from: origin)
                    if count > 32 { unsafe (to + 32).copy(SIMD32<UInt8>.self, from: origin + 32) }
                }
                unsafe to += count
                unsafe from += kind == 0 ? tag &>> 2 &+ 2 : kind &+ 1
            }
        }
        (input, output) = unsafe (from - block, to - memory)
    }

    private static var sizeMismatch: CompressionError {
        .corrupt(.snappy, "content is not of the declared size")
    }

    /// A little-endian number of 1 to 4 bytes.
    @inline(__always)
    private static func number(
        _ source: UnsafeRawBufferPointer, at position: Int, width: Int
    ) throws(CompressionError) -> Int {
        if source.count - position >= 4 {
            let word = unsafe UInt32(
                littleEndian: source.loadUnaligned(fromByteOffset: position, as: UInt32.self))
            return Int(word & UInt32.max &>> UInt32(32 - 8 * width))
        }
        guard source.count - position >= width else { throw .truncated(.snappy) }
        var value = 0
        for index in 0..<width { value |= unsafe Int(source[position + index]) << (8 * index) }
        return value
    }
}
