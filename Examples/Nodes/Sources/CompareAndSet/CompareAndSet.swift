import ApusEventsNode
import ApusEventsState
import Dispatch

#if os(macOS)
import Darwin
#else
import Glibc
#endif

/// A key-value service with compare-and-set. It takes requests on standard input, and ends with that.
@main
struct CompareAndSet {
    static let usage = """
        usage: CompareAndSet member ID DIRECTORY PORT…   a node; member 1 has the first port, and so on
               CompareAndSet store DIRECTORY
               CompareAndSet kafka SERVERS
        requests: \(Service.requests)
        One that begins with @TAG runs beside the others, and its response begins with the same tag.
        """

    static func main() async {
        let arguments = Array(CommandLine.arguments.dropFirst())
        do {
            switch (arguments.first, arguments.count) {
            case ("member", 4...):
                let ports = arguments.dropFirst(3).compactMap { UInt16($0) }
                guard let id = Int(arguments[1]), id > 0, id <= ports.count else { fail(usage) }
                let node = try await startNode(id, in: arguments[2], ports: ports)
                try await serve(on: node.log, node: node)
                await node.stop()
            case ("store", 2):
                let store = try await LogStore.open(arguments[1])
                try await serve(on: store.log)
                try await store.close()
            case ("kafka", 2):
                try await withKafka(arguments[1]) { kafka in try await serve(on: kafka.log) }
            default: fail(usage)
            }
        } catch {
            fail("\(error)")
        }
    }

    static func startNode(_ id: Int, in directory: String, ports: [UInt16]) async throws -> Node {
        let members = ports.map { "127.0.0.1:\($0)" }
        return try await Node.start([
            "node.id": "\(id)",
            "log.dirs": directory,
            "listeners": "PLAINTEXT://127.0.0.1:0,CONTROLLER://\(members[id - 1])",
            "controller.listener.names": "CONTROLLER",
            "controller.quorum.bootstrap.servers": members.joined(separator: ","),
        ])
    }

    static func serve(on log: EventLog, node: Node? = nil) async throws {
        let table = try await log.replicate(Table(), as: "table")
        let service = Service(table: table, node: node)
        say(node.map { "ready; Kafka's clients can connect to \($0.bootstrapServers)" } ?? "ready")
        await withDiscardingTaskGroup { group in
            for await words in requests() {
                if let tag = words.first, tag.hasPrefix("@") {
                    group.addTask {
                        say("\(tag) \(await service.respond(to: Array(words.dropFirst())))")
                    }
                } else {
                    say(await service.respond(to: words))
                }
            }
        }
        await table.close()
    }

    /// Reads on a thread of its own, because `readLine` blocks.
    static func requests() -> AsyncStream<[String]> {
        AsyncStream { requests in
            DispatchQueue(label: "input").async {
                while let line = readLine() {
                    requests.yield(line.utf8.split(separator: 32).map { String(Substring($0)) })
                }
                requests.finish()
            }
        }
    }

    static func fail(_ message: String) -> Never {
        say("failed: \(message)")
        exit(1)
    }
}

/// Writes a line at once, also into a pipe.
func say(_ line: String) {
    _ = write(STDOUT_FILENO, line + "\n", line.utf8.count + 1)
}
