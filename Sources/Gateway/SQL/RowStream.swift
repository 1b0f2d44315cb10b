internal import ApusHTTP
internal import ApusJSONText
internal import ApusNetworking
internal import ApusPrimitives
internal import ApusSQL
internal import Synchronization

/// The response to a query: its header, and then a chunk for each row. Callable from any thread.
///
/// Nothing is sent before it has to be, so that an early error still gets a status.
final class RowStream: Sendable {
    private enum Format: String {
        /// An array of `header` and `row` objects.
        case objects = "application/vnd.ksql.v1+json"
        /// A line with the columns, and an array on each further line.
        case lines = "application/vnd.ksqlapi.delimited.v1"
        /// Those lines as one array.
        case array = "application/json"
        /// For PRINT.
        case text = "text/plain; charset=utf-8"
    }

    private struct State {
        var hasBegun = false
        /// The header or the latest row, without what follows it.
        var held: String?
        /// Whether the last row closes the array, so that each row has to wait for the next.
        var endsWithRow = false
        var isWriting = false
    }

    private static let rowsInFlight = 64

    let id: String
    private let open: OpenRequest
    private let format: Format
    private let state = Mutex(State())

    init(_ open: OpenRequest, id: String, isPrint: Bool) {
        let (accepted, isOld) = (
            open.head.fields["accept"]?.lowercased() ?? "", open.head.path == "/query"
        )
        let offered: [Format] = isOld ? [.objects, .lines] : [.lines, .objects, .array]
        let chosen = offered.first { accepted.contains($0.rawValue) } ?? offered[0]
        self.open = open
        self.id = id
        // On /query-stream, programs rely on PRINT's JSON, so they have to ask for ksqlDB's text.
        let wantsText =
            isOld
            ? chosen == .objects
            : accepted.contains("text/plain") && !accepted.contains("application/")
        format = isPrint && wantsText ? .text : chosen
    }

    /// Only one format can tell a deletion from a row.
    var marksDeletions: Bool { format == .objects }

    /// Whether the client takes what ksqlDB does not send.
    private var wantsWarnings: Bool { open.head.fields["apus-warnings"]?.lowercased() == "true" }

    /// Whether a later header may replace the first.
    var takesSeveralHeaders: Bool { format == .objects && wantsWarnings }

    /// - Parameter groupColumns: those that tell the rows of an aggregate apart.
    func setHeader(
        _ fields: [SQLField], keys: [String], groupColumns: [String], hasFinalMessage: Bool
    ) {
        if format == .text { return }
        let schema = fields.map { $0.ksqlText + (keys.contains($0.name) ? " KEY" : "") }.joined(
            separator: ", ")
        var described: JSONMembers = ["queryId": .string(id), "schema": .string(schema)]
        if wantsWarnings, !groupColumns.isEmpty {
            described["groupColumns"] = .array(groupColumns.map(JSONValue.string))
        }
        let header: JSONValue =
            if format == .objects {
                ["header": .object(described)]
            } else {
                [
                    "queryId": .string(id), "columnNames": .array(fields.map { .string($0.name) }),
                    "columnTypes": .array(fields.map { .string($0.type.ksqlName) }),
                ]
            }
        state.withLock {
            if $0.hasBegun { return add(header.compact, &$0) }
            $0.held = (format == .lines ? "" : "[") + header.compact
            $0.endsWithRow = format == .objects && !hasFinalMessage
        }
    }

    func sendHeader() { state.withLock { flush(&$0) } }

    /// Returns when the rows have left, so a slow reader holds back its own query and nothing else.
    nonisolated(nonsending) func send(_ rows: [SQLRow]) async throws {
        for (number, row) in zip(1..., rows) {
            let text = text(of: row)
            state.withLock { state in
                add(text, &state)
                if !state.endsWithRow { flush(&state) }
                state.isWriting = true
            }
            if number % Self.rowsInFlight == 0 || number == rows.count {
                try await open.write(.empty)
            }
        }
        state.withLock { $0.isWriting = false }
    }

    /// Only if the request asks for warnings, because ksqlDB's clients would take one for a row or an error.
    func warn(_ text: String) {
        guard wantsWarnings else { return }
        let item: JSONValue = ["warning": ["message": .string(text)]]
        state.withLock { state in
            add(format == .text ? "warning: \(text.printable)" : item.compact, &state)
            if !state.endsWithRow { flush(&state) }
        }
    }

    /// Keeps clients and proxies from giving up. A reader of lines would try to parse an empty one, so it gets a space.
    func keepAlive() {
        state.withLock { if !$0.isWriting { write(format == .lines ? " " : "\n", &$0) } }
    }

    func end(_ message: String) {
        let hasMessage = format == .objects && !state.withLock { $0.endsWithRow }
        end(after: hasMessage ? ["finalMessage": .string(message)] : nil)
    }

    func fail(_ refusal: SQLRefusal) {
        guard state.withLock({ $0.hasBegun }) else { return open.respond(refusal.response) }
        end(after: format == .objects ? ["errorMessage": refusal.json] : refusal.json)
    }

    private func end(after last: JSONValue?) {
        state.withLock { state in
            if let last { add(last.compact, &state) }
            if format == .objects || format == .array {
                write((state.held.take() ?? "") + "]\n", &state)
            }
            flush(&state)
        }
        open.exchange.end()
    }

    private func text(of result: SQLRow) -> String {
        let row = result.values
        switch format {
        case .objects:
            let mark = result.isDeletion ? #","tombstone":true"# : ""
            return #"{"row":{"columns":\#(SQLValue.array(row).json)\#(mark)}}"#
        case .lines, .array: return SQLValue.array(row).json
        case .text:
            let time = SQLValue.timestamp(row[0].integer ?? 0).description.replacing("-", with: "/")
                .replacing("T", with: " ")
            let shown = row.map { $0.isNull ? "<null>" : $0.description.printable }
            return
                "rowtime: \(time) Z, key: \(shown[2]), value: \(shown[3]), partition: \(shown[1])"
        }
    }

    private func add(_ item: String, _ state: inout State) {
        flush(&state)
        state.held = format == .array ? "," + item : item
    }

    private func flush(_ state: inout State) {
        write(state.held.take().map { $0 + (format == .objects ? ",\n" : "\n") }, &state)
    }

    private func write(_ text: String?, _ state: inout State) {
        if !exchange(&state.hasBegun, with: true) { open.begin(contentType: format.rawValue) }
        if let text { open.exchange.write(Bytes(text)) { _ in } }
    }
}
