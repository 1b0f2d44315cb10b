internal import ApusConnectData
internal import ApusPrimitives
internal import CApusPostgres

/// One connection of libpq. Only its `PostgresConnection`'s thread uses it, and its methods block.
///
/// They throw `PostgresError`, and `CancellationError` once the connection has been interrupted.
///
/// Every wait ends: at the deadline while it connects, and afterwards when its `SilenceWatch` gives the server up.
///
/// It is safe: the handle lives as long as the object, and libpq keeps none of the pointers that it is given.
@safe final class PostgresSession {
    /// What a `COPY` or a stream of replication has sent.
    struct Copied: Sendable {
        /// Each is one row, or one message of replication.
        var messages: [Bytes] = []
        /// Whether the copy has ended without an error.
        var hasEnded = false
    }

    private static let connectMilliseconds: Int64 = 15_000
    /// The longest wait before the time is checked.
    private static let tickMilliseconds: Int64 = 1000

    private let handle: OpaquePointer
    private let interrupter: Int32
    private let clock: any Clock
    private let deadline: MonotonicTime
    /// What the socket had not delivered when a wait last timed out.
    private var unsent: Int32 = 0
    /// Without it, the deadline for connecting also covers all statements.
    var watch: SilenceWatch?

    /// - Parameter parameters: they name one address. libpq has no deadline for each of several when it does not block.
    init(_ parameters: [(String, String)], interrupter: Int32, clock: any Clock) throws {
        let started = try unsafe Self.lending(parameters.map(\.0) + [nil]) { keys in
            try unsafe Self.lending(parameters.map(\.1) + [nil]) {
                unsafe apus_pg_connect_start(keys, $0, 0)
            }
        }
        guard let started = unsafe started else {
            throw PostgresError(message: "libpq is out of memory")
        }
        unsafe handle = started
        self.interrupter = interrupter
        self.clock = clock
        deadline = clock.monotonic().adding(milliseconds: Self.connectMilliseconds)
        unsafe apus_pg_ignore_notices(handle)
        try finishConnecting()
    }

    deinit { unsafe apus_pg_finish(handle) }

    /// Such as 150004.
    var serverVersion: Int { Int(unsafe apus_pg_server_version(handle)) }

    /// The number of its process, as the other side has given it at the login. A pooler makes one up.
    var announcedProcess: Int32 { unsafe apus_pg_backend_pid(handle) }

    private func finishConnecting() throws {
        // libpq's states are 0 for failed, 1 for reading, 2 for writing and 3 for done. Its status 1 is bad.
        var state: Int32 = unsafe apus_pg_status(handle) == 1 ? 0 : 2
        while state != 3 {
            if state == 0 { throw lost }
            try requireTime()
            if try wait(reads: state == 1, writes: state == 2, milliseconds: Self.tickMilliseconds)
            {
                state = unsafe apus_pg_connect_poll(handle)
            }
        }
        try require(unsafe apus_pg_set_nonblocking(handle, 1) == 0)
    }

    // MARK: Statements

    /// Runs statements, or a command of replication, and returns the last result. After `COPY` or `START_REPLICATION` it
    /// returns when the copy begins.
    @discardableResult func run(_ text: String) throws -> PostgresResult {
        try Self.requireNoNUL(text)
        try require(unsafe apus_pg_send_query(handle, text) == 1)
        return try lastResult()
    }

    /// Runs one statement with values for `$1` and so on. A connection for replication cannot.
    @discardableResult func run(_ text: String, _ values: [String?]) throws -> PostgresResult {
        try send(text, values)
        return try lastResult()
    }

    /// The server infers the types of the parameters.
    func prepare(_ text: String, as name: String) throws {
        try Self.requireNoNUL(text)
        try require(unsafe apus_pg_send_prepare(handle, name, text, 0, nil) == 1)
        _ = try lastResult()
    }

    /// Sends the statements that `body` queues without waiting between them, and returns a result for each. After one that
    /// has an error, the rest are skipped. If it throws, the connection is of no further use.
    func pipeline(_ body: () throws -> Void) throws -> [PostgresResult] {
        try require(unsafe apus_pg_enter_pipeline(handle) == 1)
        try body()
        try require(unsafe apus_pg_sync_pipeline(handle) == 1)
        try flush()
        var results: [PostgresResult] = []
        while true {
            guard let result = try nextResult() else {
                try require(unsafe apus_pg_status(handle) == 0)
                continue
            }
            if result.status == .pipelineEnd { break }
            results.append(result)
        }
        try require(unsafe apus_pg_exit_pipeline(handle) == 1)
        return results
    }

    /// Queues a statement, within `pipeline` or as the last of the connection.
    func send(_ text: String, _ values: [String?]) throws {
        try Self.requireNoNUL(text)
        let sent = try unsafe Self.lending(values) {
            unsafe apus_pg_send_query_parameters(
                handle, text, Int32(clamping: values.count), nil, $0, nil, nil, 0)
        }
        try require(sent == 1)
    }

    /// Queues a prepared statement, within `pipeline`.
    func send(prepared name: String, _ values: [String?]) throws {
        let sent = try unsafe Self.lending(values) {
            unsafe apus_pg_send_prepared(
                handle, name, Int32(clamping: values.count), $0, nil, nil, 0)
        }
        try require(sent == 1)
    }

    private func lastResult() throws -> PostgresResult {
        try flush()
        var last: PostgresResult?
        var failure: PostgresError?
        while true {
            let next: PostgresResult?
            // A server that ends the connection says why first.
            do { next = try nextResult() } catch let error as PostgresError {
                throw failure ?? error
            }
            guard let next else { break }
            if [.copyOut, .copyIn, .copyBoth].contains(next.status) { return next }
            failure = failure ?? next.error
            last = next
        }
        guard let last, failure == nil else { throw failure ?? lost }
        return last
    }

    private func nextResult() throws -> PostgresResult? {
        while unsafe apus_pg_is_busy(handle) == 1 { try receive() }
        watch?.noteResponse()
        guard let result = unsafe apus_pg_next_result(handle) else { return nil }
        defer { unsafe apus_pg_clear(result) }
        return unsafe PostgresResult(copying: result)
    }

    // MARK: Copying

    /// Returns what has arrived, up to about so many bytes. It waits only for the first message.
    func readCopy(upTo limit: Int, withinMilliseconds patience: Int64) throws -> Copied {
        let deadline = clock.monotonic().adding(milliseconds: patience)
        var writer = ByteWriter(capacity: 4096)
        var ends: [Int] = []
        var copied = Copied()
        while writer.count < limit {
            var data: UnsafeMutablePointer<CChar>?
            let count = Int(unsafe apus_pg_get_copy_data(handle, &data, 1))
            if count > 0 {
                unsafe writer.write(raw: UnsafeRawBufferPointer(start: data, count: count))
                unsafe apus_pg_free(data)
                ends.append(writer.count)
            } else if count < 0 {
                try require(count == -1)
                _ = try lastResult()
                copied.hasEnded = true
                break
            } else {
                let left =
                    ends.isEmpty ? max(deadline.milliseconds(since: clock.monotonic()), 0) : 0
                if !ends.isEmpty { watch?.noteResponse() }
                guard try receive(withinMilliseconds: left) || left > Self.tickMilliseconds else {
                    break
                }
            }
        }
        if !ends.isEmpty { watch?.noteResponse() }
        let all = writer.finish()
        copied.messages = zip([0] + ends, ends).map { all.slice($0..<$1) }
        return copied
    }

    /// Sends a message on a stream of replication.
    func writeCopy(_ message: Bytes) throws {
        let queued = unsafe message.withUnsafeBytes {
            unsafe apus_pg_put_copy_data(
                handle, $0.baseAddress?.assumingMemoryBound(to: CChar.self), Int32($0.count))
        }
        try require(queued == 1)
        try flush()
    }

    // MARK: The socket

    private func flush() throws {
        while case let state = unsafe apus_pg_flush(handle), state != 0 {
            try require(state == 1)
            // The server may not read before its own output has been taken.
            try receive(orSend: true)
        }
    }

    /// Waits for one tick at most, and hands libpq what has arrived. Returns whether the socket was ready.
    @discardableResult private func receive(
        orSend sends: Bool = false, withinMilliseconds patience: Int64 = tickMilliseconds
    ) throws -> Bool {
        let began = clock.monotonic()
        let isReady = try wait(writes: sends, milliseconds: min(patience, Self.tickMilliseconds))
        // After a timeout it still reads, in case libpq's TLS has bytes that the wait cannot see.
        if isReady || patience > 0 { try require(unsafe apus_pg_consume_input(handle) == 1) }
        guard watch != nil else {
            try requireTime()
            return isReady
        }
        let hasMovedBytes = isReady || patience > 0 && hasDelivered()
        let waited = clock.monotonic().milliseconds(since: began)
        try watch?.noteWait(milliseconds: waited, hasMovedBytes: hasMovedBytes)
        return isReady
    }

    /// Whether a large request is leaving the socket. A proxy also acknowledges small ones for a server that is gone.
    private func hasDelivered() -> Bool {
        let before = exchange(&unsent, with: unsafe apus_pg_unsent(handle))
        return before > 4096 && unsent < before
    }

    private func requireTime() throws {
        if clock.monotonic() < deadline { return }
        throw PostgresError(
            message: "no response in \(Self.connectMilliseconds / 1000) s", isSilence: true)
    }

    private func wait(reads: Bool = true, writes: Bool = false, milliseconds: Int64) throws -> Bool
    {
        try require(unsafe apus_pg_socket(handle) >= 0)
        let outcome = unsafe apus_pg_wait(
            handle, reads, writes, interrupter, Int32(clamping: milliseconds))
        if outcome < 0 { throw CancellationError() }
        return outcome > 0
    }

    private func require(_ hasSucceeded: Bool) throws { if !hasSucceeded { throw lost } }

    /// libpq's last message, on one line.
    private var lost: PostgresError {
        let words = unsafe String(cString: apus_pg_error_message(handle)).split(
            whereSeparator: \.isWhitespace)
        return PostgresError(
            message: words.isEmpty ? "the connection is lost" : words.joined(separator: " "))
    }

    /// libpq would take the text up to a NUL for all of it.
    private static func requireNoNUL(_ text: String) throws {
        guard text.utf8.contains(0) else { return }
        throw PostgresError(
            code: "22021", message: "PostgreSQL takes no NUL character in a name or a value")
    }

    /// Lends the texts as an array of C strings.
    private static func lending<Value>(
        _ texts: [String?], _ body: (UnsafePointer<UnsafePointer<CChar>?>?) throws -> Value
    ) throws -> Value {
        var all: [UInt8] = []
        var starts: [Int?] = []
        for text in texts {
            starts.append(text == nil ? nil : all.count)
            guard let text else { continue }
            try requireNoNUL(text)
            all += text.utf8
            all.append(0)
        }
        return try unsafe all.withUnsafeBytes { memory in
            let base = unsafe memory.baseAddress?.assumingMemoryBound(to: CChar.self)
            let pointers = unsafe starts.map { start in
                unsafe start.flatMap { unsafe base?.advanced(by: $0) }
            }
            return try unsafe pointers.withUnsafeBufferPointer { try unsafe body($0.baseAddress) }
        }
    }
}
