import ApusBrokerHarness
import ApusPrimitives
import ApusTestSupport
import Foundation

@testable import apus

/// A directory that serves as a bucket, beside room for other files.
final class TestBucket {
    let directory = "/tmp/apus-bucket-\(UUID128.random(PosixRandom()))"
    var path: String { directory + "/bucket" }

    init() throws {
        for folder in [directory, path] { try PosixFileSystem().createDirectory(folder) }
    }

    deinit { PosixFileSystem().removeTree(directory) }

    func broker(_ settings: String...) throws -> TestBroker {
        try TestBroker(
            [
                "remote.storage.url=file://\(path)", "remote.storage.interval.ms=20",
                "internal.remote.storage.append.interval.ms=20",
                "internal.remote.storage.catalog.interval.ms=50",
                "internal.remote.storage.sweep.interval.ms=50",
                "internal.remote.storage.small.piece.bytes=2",
                "authorizer.class.name=org.apache.kafka.metadata.authorizer.StandardAuthorizer",
                "super.users=User:ANONYMOUS",
            ] + settings)
    }

    /// The paths of the objects whose keys contain the text, in order.
    func objects(_ text: String) -> [String] {
        let keys = FileManager.default.subpaths(atPath: path) ?? []
        return keys.filter { $0.contains(text) }.sorted().map { "\(path)/\($0)" }
    }

    func holds(_ text: String) -> Bool {
        objects("/").contains {
            FileManager.default.contents(atPath: $0)?.range(of: Data(text.utf8)) != nil
        }
    }
}

private struct Unexpected: Error { let text: String }

/// Returns both streams, with single spaces between words.
func run(_ line: String, input: String = "", at broker: TestBroker) async -> (
    code: ExitCode, text: String
) {
    let shell = Shell(
        files: PosixFileSystem(), input: Input(.memory([Bytes(input)])),
        output: Output(.memory),
        errors: Output(.memory), workingDirectory: "/")
    let words = "\(line) -b \(broker.address) --timeout 10m".split(separator: " ").map(
        String.init)
    let code = await Apus.run(words, shell)
    let text = (shell.output.contents.text ?? "") + (shell.errors.contents.text ?? "")
    return (code, text.split(separator: " ").joined(separator: " "))
}

func expect(
    _ line: String, input: String = "", at broker: TestBroker, _ code: ExitCode = .success,
    says words: String...
) async throws {
    let outcome = await run(line, input: input, at: broker)
    guard outcome.code == code, words.allSatisfy({ outcome.text.contains($0) }) else {
        throw Unexpected(text: "\(line): \(outcome)")
    }
}

func wait(for line: String, at broker: TestBroker, toSay words: String...) async throws {
    var text = ""
    try await eventually("\(line): \(text)") {
        text = await run(line, at: broker).text
        return words.allSatisfy { text.contains($0) }
    }
}
