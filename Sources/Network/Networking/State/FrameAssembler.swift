package import ApusPrimitives

/// Cuts a byte stream into frames: a four-byte big-endian length, then so many bytes. Without
/// framing each received chunk is handed on as it is.
///
/// A frame that lies whole in a received chunk is a slice of it. One that does not gets memory of
/// its own, into which the rest is received (`PartialFrame`). Between frames nothing is held but up
/// to three bytes of a length. No memory is taken before the length is found within the limit.
package struct FrameAssembler {
    package enum Step {
        case frame(Bytes)
        /// The chunk is used up.
        case needsMore
        /// The chunk holds the start of a frame of `length` bytes that needs memory: call
        /// `reserve()`.
        case needsMemory(length: Int)
        /// The stream is not what it should be; nothing more can be read from it.
        case violation(String)
    }

    private enum State {
        /// Without framing, from the start to the end.
        case unframed
        /// `received` of a length's four bytes, in the low bytes of `value`.
        case length(value: UInt32, received: Int)
        case announced(Int)
        case body(PartialFrame)
    }

    private var state = State.length(value: 0, received: 0)
    /// Of the frames before, the last first.
    private var lengths = (0, 0, 0)
    /// The longest of the last three frames, which tells what the next may look like: between a producer's
    /// records lie the end of one transaction and the beginning of the next.
    package var recentLength: Int { max(lengths.0, lengths.1, lengths.2) }

    package init(_ framing: Framing = .lengthDelimited) {
        if framing == .none { state = .unframed }
    }

    /// Takes the next frame out of `chunk`, from `cursor` on.
    package mutating func next(from chunk: Bytes, at cursor: inout Int, limit: Int) -> Step {
        while true {
            switch state {
            case .unframed:
                if cursor == chunk.count { return .needsMore }
                defer { cursor = chunk.count }
                return .frame(chunk.slice(cursor..<chunk.count))
            case .length(var value, var received):
                if received == 0, chunk.count - cursor >= 4 {
                    value = chunk.load(at: cursor, as: UInt32.self)
                    received = 4
                    cursor += 4
                }
                while received < 4, cursor < chunk.count {
                    value = value << 8 | UInt32(chunk[cursor])
                    received += 1
                    cursor += 1
                }
                guard received == 4 else {
                    state = .length(value: value, received: received)
                    return .needsMore
                }
                let length = Int(Int32(bitPattern: value))
                if length < 0 { return .violation("a frame's length is negative: \(length)") }
                if length > limit {
                    return .violation(
                        ForeignProtocol(head: value)?.description
                            ?? "a frame of \(length) bytes is longer than the limit of \(limit)")
                }
                state = .announced(length)
            case .announced(let length):
                guard chunk.count - cursor >= length else { return .needsMemory(length: length) }
                defer { cursor += length }
                return .frame(finish(chunk.slice(cursor..<cursor + length)))
            case .body(var frame):
                frame.append(from: chunk, at: &cursor)
                if let whole = frame.whole { return .frame(finish(whole)) }
                state = .body(frame)
                return .needsMore
            }
        }
    }

    /// Takes memory for the announced frame.
    package mutating func reserve() {
        guard case .announced(let length) = state else { return }
        state = .body(PartialFrame(length: length))
    }

    /// Where the frame under way goes on, if there is one: room for all of its rest, or for a part.
    /// `received` says how much of it was filled.
    package var freeMemory: UnsafeMutableRawBufferPointer? {
        guard case .body(let frame) = state else { return nil }
        return unsafe frame.freeMemory
    }

    /// Counts `count` bytes as received into `freeMemory`; returns the frame when that was the last
    /// of it.
    package mutating func received(_ count: Int) -> Bytes? {
        guard case .body(var frame) = state else { return nil }
        frame.received(count)
        if let whole = frame.whole { return finish(whole) }
        state = .body(frame)
        return nil
    }

    /// Bytes of memory that the frame under way takes when it has come.
    package var reservedBytes: Int {
        guard case .body(let frame) = state else { return 0 }
        return frame.length
    }

    /// Whether the stream may end here.
    package var isBetweenFrames: Bool {
        switch state {
        case .unframed, .length(_, received: 0): true
        case .length, .announced, .body: false
        }
    }

    private mutating func finish(_ frame: Bytes) -> Bytes {
        state = .length(value: 0, received: 0)
        lengths = (frame.count, lengths.0, lengths.1)
        return frame
    }
}
