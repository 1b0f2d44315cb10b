import ApusEventsNode
import ApusEventsState

/// Turns a request into a call, and its result into a response.
struct Service {
    static let requests = """
        get KEY | set KEY VALUE | cas KEY OLD NEW | delete KEY | lead SECONDS | add ID HOST:PORT | remove ID
        """

    let table: Replicated<Table>
    /// nil on a store or on another cluster.
    let node: Node?

    func respond(to words: [String]) async -> String {
        do {
            return try await perform(words)
        } catch let error as EventLogError where error.kind == .outcomeUnknown {
            return "unknown: \(error.message)"
        } catch {
            return "failed: \(error)"
        }
    }

    private func perform(_ request: [String]) async throws -> String {
        // A change that begins with `once NAME MILLISECONDS` can be repeated safely.
        var words = request
        var id: CommandID?
        if words.count > 3, words[0] == "once", let time = Int64(words[2]) {
            id = CommandID(words[1], createdAt: time)
            words.removeFirst(3)
        }
        switch (words.first, words.count) {
        case ("get", 2):
            let key = words[1]
            let value = try await table.read { $0.values[key] }
            return "is \(value ?? "-")"
        case ("set", 3):
            return "was \(try await submit(.set(key: words[1], value: words[2]), id) ?? "-")"
        case ("cas", 4):
            let old = words[2] == "-" ? nil : words[2]
            let found = try await submit(
                .compareAndSet(key: words[1], expected: old, value: words[3]), id)
            return "\(found == old ? "was" : "is") \(found ?? "-")"
        case ("delete", 2):
            return "was \(try await submit(.delete(key: words[1]), id) ?? "-")"
        case ("lead", 2):
            guard let seconds = UInt16(words[1]) else { break }
            return try await lead(for: .seconds(seconds))
        case ("add", 3):
            guard let node, let member = Int(words[1]) else { break }
            try await node.addNode(member, at: words[2])
            return "added"
        case ("remove", 2):
            guard let node, let member = Int(words[1]) else { break }
            try await node.removeNode(member) { say("stop member \(member) now") }
            return "removed"
        default: break
        }
        return "failed: the requests are \(Self.requests)"
    }

    private func submit(_ change: Table.Change, _ id: CommandID?) async throws -> String? {
        if let id {
            return try await table.submit(change, id: id)
        }
        return try await table.submit(change)
    }

    /// Only one member at a time does this.
    private func lead(for time: Duration) async throws -> String {
        try await table.withLease("leader") { lease in
            try await table.submit(.set(key: "leader", value: "\(lease.number)"), under: lease)
            say("leads with the number \(lease.number)")
            try await Task.sleep(for: time)
        }
        return "has led"
    }
}
