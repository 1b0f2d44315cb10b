internal import ApusJSONText
internal import ApusPrimitives

/// Bytes on their way to a standard stream, sent in pieces of 64 KiB. Used by one thread.
///
/// Writing never throws: once the stream has failed, `failure` says why, what follows is dropped,
/// and a loop with much to write looks at `isOpen` now and then.
///
/// A `String` is written without the characters that a terminal would obey, except line feeds. `Bytes`
/// and a `StaticString` are written as they are.
final class Output {
    enum Destination {
        case stream(PosixProcess.Stream)
        /// Kept, for tests.
        case memory
    }

    enum Failure: Equatable {
        /// The reader has gone, as `head` does.
        case closed
        case failed(FileError)
    }

    private static let pieceSize = 65_536

    private let destination: Destination
    /// Only this object writes to the memory, and only while nobody reads what was there before.
    private let piece = ByteStorage(capacity: pieceSize)
    private var count = 0
    private var json = JSONWriter(escaping: .terminal)
    /// What was sent to an output in memory.
    private var kept: [UInt8] = []
    private(set) var failure: Failure?

    /// For an output in memory: sees each piece, and may refuse it.
    var inspect: ((Bytes) -> FileError?)?

    var isTerminal = false
    /// Whether a terminal shows it that takes colours.
    var usesEscapes = false

    init(_ destination: Destination) {
        self.destination = destination
        if case .stream(.output) = destination { isTerminal = PosixProcess.writesToTerminal }
    }

    var isOpen: Bool { failure == nil }

    var isFull: Bool { if case .failed(let error) = failure { error.isNoSpace } else { false } }

    /// Tries a full disk again. It writes a line feed, because the last line may have been cut off.
    func resume() {
        guard isFull else { return }
        (failure, count) = (nil, 0)
        write(UInt8(ascii: "\n"))
        flush()
    }

    /// All that was flushed, of an output in memory.
    var contents: Bytes { Bytes(kept) }

    func write(_ text: String) { write(text) { $0 == "\n" } }

    /// A record's key, value or header. Only a terminal does not get its bytes as they are.
    func write(content: Bytes) {
        guard isTerminal else { return write(content) }
        write(String(decoding: content.array, as: UTF8.self)) {
            $0 == "\n" || $0 == "\t" || $0.properties.isJoinControl
        }
    }

    private func write(_ text: String, keeping isKept: (Unicode.Scalar) -> Bool) {
        var shown = text
        if text.unicodeScalars.contains(where: { $0.isObeyed && !isKept($0) }) {
            shown = text.unicodeScalars.map { isKept($0) ? String($0) : String($0).printable }
                .joined()
        }
        shown.withUTF8 { unsafe write(UnsafeRawBufferPointer($0)) }
    }

    func write(_ text: StaticString) {
        // The text is part of the program.
        unsafe write(
            UnsafeRawBufferPointer(start: text.utf8Start, count: text.utf8CodeUnitCount))
    }

    func write(_ bytes: Bytes) { unsafe bytes.withUnsafeBytes { unsafe write($0) } }

    func write(_ byte: UInt8) {
        if count == Self.pieceSize { send() }
        unsafe piece.unsafeMutable[count] = byte
        count += 1
    }

    private func write(_ bytes: UnsafeRawBufferPointer) {
        var rest = unsafe bytes[...]
        while unsafe !rest.isEmpty {
            if count == Self.pieceSize { send() }
            let part = unsafe rest.prefix(Self.pieceSize - count)
            let place = unsafe UnsafeMutableRawBufferPointer(
                rebasing: piece.unsafeMutable[count...])
            unsafe place.copyMemory(from: UnsafeRawBufferPointer(rebasing: part))
            unsafe count += part.count
            unsafe rest = unsafe rest.dropFirst(part.count)
        }
    }

    /// A number in decimal digits, which may be an element of a JSON list.
    func write(_ number: Int64) { writeJSON { $0.write(number) } }

    /// Adds to the JSON value that is being written. The value is output when it is complete.
    func writeJSON(_ part: (inout JSONWriter) -> Void) {
        part(&json)
        if json.depth == 0 { json.drain { write($0) } }
    }

    func flush() { if count > 0 { send() } }

    private func send() {
        let bytes = piece.bytes(0..<count)
        count = 0
        guard isOpen else { return }
        let error: FileError?
        switch destination {
        case .memory:
            error = inspect?(bytes)
            if error == nil { kept += bytes.array }
        case .stream(let stream): error = PosixProcess.write(bytes, to: stream)
        }
        failure = error.map { $0.isClosedPipe ? .closed : .failed($0) }
    }
}

extension Output {
    /// By the numbers of ECMA-48.
    enum Style: Int {
        case bold = 1
        case red = 31
        case green = 32
    }

    /// One line, whatever it holds, in its style only on a terminal.
    func write(line: String, _ style: Style? = nil) {
        guard usesEscapes, let style else { return write(line.printable + "\n") }
        write(Bytes("\u{1b}[\(style.rawValue)m\(line.printable)\u{1b}[0m\n"))
    }

    /// Clears a terminal; elsewhere leaves a line empty.
    func beginPage() { write(Bytes(usesEscapes ? "\u{1b}[H\u{1b}[2J" : "\n")) }
}
