internal import CApusPlatform

/// The process itself: its standard streams and the machine it runs on.
public enum PosixProcess {
    public enum Stream: Sendable { case output, error }

    /// Writes all of `text`. What cannot be written is dropped: there is nowhere to report it.
    public static func write(_ text: String, to stream: Stream) {
        _ = write(Bytes(text), to: stream)
    }

    /// Writes all of `bytes`; returns why not, where part of it could not be written.
    public static func write(_ bytes: Bytes, to stream: Stream) -> FileError? {
        let descriptor = stream == .output ? APUS_STANDARD_OUTPUT : APUS_STANDARD_ERROR
        return unsafe bytes.withUnsafeBytes { bytes in
            var rest = unsafe bytes[...]
            while unsafe !rest.isEmpty {
                let part = unsafe UnsafeRawBufferPointer(rebasing: rest)
                let written = unsafe apus_write(descriptor, part.baseAddress, part.count)
                guard written > 0 else { return .failed(written, "write", "standard \(stream)") }
                unsafe rest = unsafe rest.dropFirst(written)
            }
            return nil
        }
    }

    /// What comes next from standard input, empty at its end. Blocks until there is something.
    public static func readInput(atMost count: Int) -> Result<Bytes, FileError> {
        let storage = ByteStorage(capacity: count)
        let got = unsafe apus_read(APUS_STANDARD_INPUT, storage.unsafeMutable.baseAddress, count)
        if got < 0 { return .failure(.failed(got, "read", "standard input")) }
        return .success(storage.bytes(0..<got))
    }

    /// A forked child has another one than its parent.
    package static var id: Int32 { apus_process_id() }

    package static var writesToTerminal: Bool { apus_is_terminal(APUS_STANDARD_OUTPUT) }
    package static var readsFromTerminal: Bool { apus_is_terminal(APUS_STANDARD_INPUT) }

    /// Writes a question to standard error, and reads a line from the terminal. For one thread.
    package static func askTerminal(_ question: String, hidesAnswer: Bool) -> String? {
        guard apus_begin_question(hidesAnswer) == 0 else { return nil }
        defer { apus_end_question() }
        write(question, to: .error)
        return readLine()
    }

    /// The processor time of all threads so far.
    package static var processorMicroseconds: Int64 { apus_processor_microseconds() }

    package static func exit(_ code: Int32) -> Never { apus_exit(code) }

    /// A write to a pipe that nobody reads is an error value from here on, not a signal.
    public static func ignoreClosedPipes() { apus_ignore_closed_pipes() }

    /// Gives back the memory that holds what only the program's start read, such as its relocations.
    package static func releaseStartData() { apus_release_start_data() }

    /// The directory that relative paths start from; nil where it cannot be told.
    public static func workingDirectory() -> String? {
        unsafe String(taking: apus_working_directory())
    }

    /// The machine's name as it knows itself, or nil where it has none.
    public static func hostName() -> String? {
        let name = String(filledUpTo: 256) { unsafe apus_host_name($0, $1) }
        return name.isEmpty ? nil : name
    }
}
