internal import ApusClient
internal import ApusJSONText
internal import ApusPrimitives

/// A topic as server-sent events, one for each record. The last event of each batch has the cursor as its id.
///
/// The next batch is taken when the last has left, so a slow reader holds back its own consumer and nothing else.
struct EventStream {
    static let contentType = "text/event-stream"
    /// Between comments, which keep proxies from closing the connection. The login and the topic are checked as often.
    private static let checkMilliseconds: Int64 = 15_000

    let reader: TopicReader
    let open: OpenRequest

    /// Returns when its task is cancelled, the peer has left, or an event has told of an error. An error at the
    /// start is thrown instead, because a browser stops reconnecting only for a status.
    ///
    /// - Parameter confirm: throws if the caller's login no longer holds.
    func run(confirm: () async throws -> Void) async throws {
        let clock = reader.kafka.cluster.clock
        var first = Self.emptyPage
        try await reader.read(into: &first, waitingUntil: clock.monotonic())
        await open.flow(contentType: Self.contentType, lastPiece: Self.event(for:)) {
            try await open.write(events(first))
            var due = clock.monotonic().adding(milliseconds: Self.checkMilliseconds)
            // A new consumer takes over when partitions have been added.
            while true {
                try await reader.follow { source in
                    while true {
                        var page = Self.emptyPage
                        do {
                            try await reader.fill(&page, from: source, waitingUntil: due)
                        } catch  where !page.records.isEmpty {
                            try await open.write(events(page))
                            throw error
                        }
                        try await open.write(events(page))
                        guard clock.monotonic() >= due else { continue }
                        due = clock.monotonic().adding(milliseconds: Self.checkMilliseconds)
                        try await confirm()
                        if try await reader.lookForPartitions() { return }
                    }
                }
            }
        }
    }

    private static var emptyPage: RecordPage { RecordPage(records: 500, bytes: 256 << 10) }

    /// Without records it is a comment and the id, which a browser remembers although there is no event.
    private func events(_ page: RecordPage) -> Bytes {
        let id = Bytes("id: \(reader.cursor.text)\n")
        if page.records.isEmpty { return Bytes(": waiting\n".utf8 + id.array + [0x0a]) }
        // These escapes leave nothing that a reader of events could take for the end of a line.
        var text = JSONWriter(escaping: .terminal)
        let (data, lineEnd) = (Bytes("data: "), Bytes("\n"))
        for (number, (record, partition)) in page.records.enumerated() {
            text.write(json: data)
            text.write(record, of: partition)
            text.write(json: lineEnd)
            if number == page.records.count - 1 { text.write(json: id) }
            text.write(json: lineEnd)
        }
        return text.finish()
    }

    private static func event(for error: RegistryError) -> Bytes {
        Bytes("event: error\ndata: \(error.json.compact)\n\n")
    }
}
