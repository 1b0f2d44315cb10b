import Foundation
import LogCore

/// A replicated key-value store.
///
///     KeyValue                                a demonstration with three programs
///     KeyValue ID DIRECTORY PORT PORT PORT    one of them, with commands on standard input
@main
struct KeyValue {
    static func main() async throws {
        let arguments = Array(CommandLine.arguments.dropFirst())
        if arguments.isEmpty { return try Demonstration().run() }
        let ports = arguments.dropFirst(2).compactMap { Int($0) }
        guard ports.count == 3, let id = Int(arguments[0]), (1...3).contains(id) else {
            report("usage: KeyValue [ID DIRECTORY PORT PORT PORT], with an ID from 1 to 3")
            exit(2)
        }
        let replica = try await Replica(id: id, directory: arguments[1], ports: ports)
        async let following: Void = replica.applyChanges()
        for await line in inputLines() {
            let reply = try await execute(line.split(separator: " ").map(String.init), on: replica)
            FileHandle.standardOutput.write(Data("\(reply)\n".utf8))
        }
        await replica.stop()
        try await following
    }

    private static func execute(_ words: [String], on replica: Replica) async throws -> String {
        switch (words.first, words.count) {
        case ("set", 3): try await replica.set(RecordBytes(words[1]), to: RecordBytes(words[2]))
        case ("delete", 2): try await replica.set(RecordBytes(words[1]), to: nil)
        case ("get", 2...3):
            await replica.get(
                RecordBytes(words[1]), version: words.count == 3 ? Int64(words[2]) ?? 0 : 0)
        default: "commands: set KEY VALUE, delete KEY, get KEY [VERSION]"
        }
    }

    /// Reads on a thread of its own, because `readLine` blocks.
    private static func inputLines() -> AsyncStream<String> {
        AsyncStream { lines in
            Thread.detachNewThread {
                while let line = readLine() { lines.yield(line) }
                lines.finish()
            }
        }
    }
}

func report(_ line: String) { FileHandle.standardError.write(Data("\(line)\n".utf8)) }
