internal import ApusPrimitives

/// Reads a deflate stream (RFC 1951).
///
/// The input is read through a 64-bit window of bits, lowest first; after its end come zeros, and
/// whoever has used one of those finds `bitCount` negative and throws. The output is one piece, so
/// a distance is valid when it does not reach before `origin`.
///
/// `@safe`: the input is only read between 0 and its count; who makes the value promises that it
/// stays.
@safe struct Inflater {
    private let input: UnsafeRawBufferPointer
    /// The first byte not yet in the window.
    private var position: Int
    private var window: UInt64 = 0
    /// Valid bits in the window. Above them may lie bits of the byte at `position`, which a refill
    /// finds again; it is never more than 63.
    private var bitCount = 0

    /// - Parameter input: lent for as long as this value lives.
    init(_ input: UnsafeRawBufferPointer, from position: Int) {
        unsafe self.input = unsafe input
        self.position = position
    }

    /// Appends the content of one stream, and returns where in the input the next byte lies.
    mutating func inflate(into output: inout CappedOutput) throws(CompressionError) -> Int {
        let origin = output.count
        var isLast = false
        repeat {
            refill()
            isLast = take(1) == 1
            switch take(2) {
            case 0: try copyStored(into: &output)
            case 1:
                try inflateBlock(
                    DeflateFormat.fixedLiterals, DeflateFormat.fixedDistances, origin: origin,
                    into: &output)
            case 2:
                let (literals, distances) = try readCodes()
                try inflateBlock(literals, distances, origin: origin, into: &output)
            default: throw .corrupt(.gzip, "unknown deflate block type")
            }
        } while !isLast
        try returnWholeBytes()
        return position
    }

    // MARK: Bits

    /// Fills the window to 56 bits or more, or with all that is left.
    @inline(__always)
    private mutating func refill() {
        if unsafe input.count - position >= 8 {
            let next = unsafe UInt64(
                littleEndian: input.loadUnaligned(fromByteOffset: position, as: UInt64.self))
            window |= next &<< UInt64(truncatingIfNeeded: bitCount)
            position += (63 - bitCount) >> 3
            bitCount |= 56
        } else {
            while bitCount <= 55, unsafe position < input.count {
                unsafe window |= UInt64(input[position]) << UInt64(truncatingIfNeeded: bitCount)
                position += 1
                bitCount += 8
            }
        }
    }

    /// The next `count` bits, at most 16, of a window that has been refilled.
    @inline(__always)
    private mutating func take(_ count: Int) -> Int {
        let value = Int(window & (1 &<< UInt64(truncatingIfNeeded: count) &- 1))
        drop(count)
        return value
    }

    @inline(__always)
    private mutating func drop(_ count: Int) {
        window &>>= UInt64(truncatingIfNeeded: count)
        bitCount -= count
    }

    /// Takes the rest of a byte away and gives whole bytes back to the input.
    private mutating func returnWholeBytes() throws(CompressionError) {
        guard bitCount >= 0 else { throw .truncated(.gzip) }
        position -= bitCount >> 3
        window = 0
        bitCount = 0
    }

    // MARK: Blocks

    private mutating func copyStored(
        into output: inout CappedOutput
    ) throws(CompressionError) {
        try returnWholeBytes()
        guard unsafe input.count - position >= 4 else { throw .truncated(.gzip) }
        let sizes = unsafe UInt32(
            littleEndian: input.loadUnaligned(fromByteOffset: position, as: UInt32.self))
        position += 4
        let size = Int(sizes & 0xffff)
        guard size == Int(~sizes >> 16) else {
            throw .corrupt(.gzip, "stored block's length and its complement differ")
        }
        guard unsafe input.count - position >= size else { throw .truncated(.gzip) }
        try output.makeRoom(for: size)
        unsafe output.memory.copy(input, from: position, count: size, to: output.count)
        output.count += size
        position += size
    }

    /// The two codes at the head of a block of type 2.
    private mutating func readCodes() throws(CompressionError) -> (HuffmanDecoder, HuffmanDecoder) {
        refill()
        let literalCount = take(5) + 257
        let distanceCount = take(5) + 1
        let lengthCount = take(4) + 4
        var lengths = [UInt8](repeating: 0, count: 19)
        for index in 0..<lengthCount {
            refill()
            lengths[DeflateFormat.lengthOrder[index]] = UInt8(take(3))
        }
        guard let code = HuffmanDecoder(lengths: lengths[...], allowsSingle: false) else {
            throw .corrupt(.gzip, "code of code lengths is not complete")
        }
        lengths = try readLengths(count: literalCount + distanceCount, code: code)
        guard bitCount >= 0 else { throw .truncated(.gzip) }
        guard lengths[DeflateFormat.endOfBlock] > 0 else {
            throw .corrupt(.gzip, "no code for the end of the block")
        }
        guard
            let literals = HuffmanDecoder(
                lengths: lengths[..<literalCount], allowsSingle: true, DeflateFormat.literalAlphabet
            ),
            let distances = HuffmanDecoder(
                lengths: lengths[literalCount...], allowsSingle: true,
                DeflateFormat.distanceAlphabet)
        else { throw .corrupt(.gzip, "code lengths do not make a code") }
        return (literals, distances)
    }

    private mutating func readLengths(
        count: Int, code: HuffmanDecoder
    ) throws(CompressionError) -> [UInt8] {
        var lengths = [UInt8](repeating: 0, count: count)
        var filled = 0
        while filled < count {
            refill()
            let entry = code.entry(for: window)
            if entry.isMissing { throw .corrupt(.gzip, "unknown code length code") }
            drop(entry.bitCount)
            let (length, repeats): (UInt8, Int)
            switch entry.value {
            case 16:
                guard filled > 0 else { throw .corrupt(.gzip, "no code length to repeat") }
                (length, repeats) = (lengths[filled - 1], 3 + take(2))
            case 17: (length, repeats) = (0, 3 + take(3))
            case 18: (length, repeats) = (0, 11 + take(7))
            case let symbol: (length, repeats) = (UInt8(symbol), 1)
            }
            guard bitCount >= 0 else { throw .truncated(.gzip) }
            guard repeats <= count - filled else {
                throw .corrupt(.gzip, "more code lengths than announced")
            }
            if length > 0 { for index in filled..<filled + repeats { lengths[index] = length } }
            filled += repeats
        }
        return lengths
    }

    /// Literals and matches up to the end of the block.
    private mutating func inflateBlock(
        _ literals: HuffmanDecoder, _ distances: HuffmanDecoder, origin: Int,
        into output: inout CappedOutput
    ) throws(CompressionError) {
        while true {
            if unsafe input.count - position >= Self.inputMargin,
                output.capacity - output.count >= DeflateFormat.longestMatch
            {
                inflateQuickly(literals, distances, origin: origin, into: &output)
            }
            // 56 bits are enough for a length, a distance and the extra bits of both: 48.
            refill()
            let entry = literals.entry(for: window)
            let count = try take(entry)
            if entry.isLiteral {
                if output.count == output.capacity { try output.makeSomeRoom() }
                unsafe output.memory[output.count] = UInt8(truncatingIfNeeded: entry.value)
                output.count += 1
                continue
            }
            if entry.isSpecial {
                if entry.value == DeflateFormat.endOfBlock { return }
                throw .corrupt(.gzip, "unknown length code \(entry.value)")
            }
            let far = distances.entry(for: window)
            if far.isSpecial, !far.isMissing {
                throw .corrupt(.gzip, "unknown distance code \(far.value)")
            }
            let distance = try take(far)
            guard distance <= output.count - origin else {
                throw .corrupt(.gzip, "distance \(distance) reaches before the content")
            }
            if output.capacity - output.count < count { try output.makeRoom(for: count) }
            unsafe output.memory.copyMatch(to: output.count, distance: distance, count: count)
            output.count += count
        }
    }

    /// Passes the code at the front of the window, and returns its number.
    @inline(__always)
    private mutating func take(_ entry: HuffmanDecoder.Entry) throws(CompressionError) -> Int {
        if entry.isMissing { throw corruptCode }
        let number = entry.number(in: window)
        drop(entry.bitCount)
        guard bitCount >= 0 else { throw .truncated(.gzip) }
        return number
    }

    /// `inflateQuickly` is worth its start with so many bytes of input.
    private static var inputMargin: Int { 16 }

    /// Decodes for as long as neither the input nor the output is near its end. It stops before anything but a
    /// literal or a valid match, so `inflateBlock` alone ends blocks and finds errors.
    ///
    /// Safe: a round begins only with eight bytes of input left and room for the longest match. It writes up to
    /// three literals, refills, and checks both again before a match. The tables have an entry for every value of their bits.
    @inline(never) private mutating func inflateQuickly(
        _ literals: HuffmanDecoder, _ distances: HuffmanDecoder, origin: Int,
        into output: inout CappedOutput
    ) {
        let literalMask = UInt64(1) << DeflateFormat.literalTableBits - 1
        let distanceMask = UInt64(1) << DeflateFormat.distanceTableBits - 1
        precondition(literals.table.count > literalMask && distances.table.count > distanceMask)
        guard let source = unsafe input.baseAddress, let target = unsafe output.memory.baseAddress
        else { return }
        refill()
        var (from, to) = unsafe (source + position, target + output.count)
        let (first, lastFrom) = unsafe (target + origin, source + input.count - 8)
        let lastTo = unsafe target + output.capacity - DeflateFormat.longestMatch
        var (window, bitCount) = (window, UInt64(bitCount))
        unsafe literals.table.withUnsafeBufferPointer { literalTable in
            unsafe distances.table.withUnsafeBufferPointer { distanceTable in
                @inline(__always) func next() -> HuffmanDecoder.Entry {
                    unsafe literalTable[Int(window & literalMask)]
                }
                @inline(__always) func fill() {
                    window |=
                        unsafe UInt64(littleEndian: from.loadUnaligned(as: UInt64.self))
                        &<< bitCount
                    unsafe from += Int((bitCount ^ 63) &>> 3 & 7)
                    bitCount |= 56
                }
                @inline(__always) func write(_ literal: HuffmanDecoder.Entry) {
                    unsafe to.storeBytes(
                        of: UInt8(truncatingIfNeeded: literal.value), as: UInt8.self)
                    unsafe to += 1
                    window &>>= UInt64(literal.bitCount)
                    bitCount &-= UInt64(literal.bitCount)
                }
                var entry = next()
                while unsafe from <= lastFrom, unsafe to <= lastTo {
                    if entry.isLiteral {
                        // These three and the next lookup need at most 15 + 3 * 11 bits.
                        write(entry)
                        entry = next()
                        if entry.isLiteral {
                            write(entry)
                            entry = next()
                            if entry.isLiteral {
                                write(entry)
                                entry = next()
                            }
                        }
                        fill()
                        if entry.isLiteral { continue }
                        if _slowPath(unsafe from > lastFrom || to > lastTo) { break }
                    }
                    if _slowPath(entry.isSpecial) {
                        if !entry.isMissing { break }
                        entry = literals.longEntry(for: window)
                        if entry.isSpecial { break }
                        continue
                    }
                    let rest = window &>> UInt64(entry.bitCount)
                    var far = unsafe distanceTable[Int(rest & distanceMask)]
                    if _slowPath(far.isSpecial) {
                        if far.isMissing { far = distances.longEntry(for: rest) }
                        if far.isSpecial { break }
                    }
                    let (count, distance) = (entry.number(in: window), far.number(in: rest))
                    if _slowPath(unsafe distance > to - first) { break }
                    window = rest &>> UInt64(far.bitCount)
                    bitCount &-= UInt64(entry.bitCount &+ far.bitCount)
                    // A refill leaves all 64 bits of the window right, so at least 16 still are.
                    entry = next()
                    fill()
                    unsafe to.copyMatch(distance: distance, count: count)
                    unsafe to += count
                }
            }
        }
        (self.window, self.bitCount) = (window, Int(bitCount))
        (position, output.count) = unsafe (from - source, to - target)
    }

    /// Bits that are no code: because they are wrong, or because the stream ended in them.
    private var corruptCode: CompressionError {
        unsafe position == input.count && bitCount < 15
            ? .truncated(.gzip) : .corrupt(.gzip, "unknown code")
    }
}
