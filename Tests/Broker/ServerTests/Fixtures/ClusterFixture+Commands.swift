import ApusPrimitives
import Foundation
import Testing

@testable import ApusServer
@testable import ApusSettings
@testable import apus

extension ClusterFixture {
    typealias Object = [String: Any]

    /// The objects that `apus` prints with `--json`, asked of one node.
    func apus(_ words: String..., of node: Int) async throws -> [Object] {
        let broker = try #require(nodes[node])
        let outcome = await run(words + ["--json"], at: broker.listeners[0].port)
        #expect(outcome.code == .success, "\(outcome.errors)")
        return try outcome.output.split(separator: "\n").map { line in
            try #require(try JSONSerialization.jsonObject(with: Data(line.utf8)) as? Object)
        }
    }

    /// Runs `apus` against whoever listens at a port.
    ///
    /// - Parameter timeout: long by default, because other tests may keep all threads busy.
    func run(
        _ words: [String], at port: some BinaryInteger, timeout: String = "10m",
        stop: StopRequest = StopRequest()
    ) async -> (code: ExitCode, output: String, errors: String) {
        let shell = Shell(
            files: PosixFileSystem(), input: Input(.memory([])), output: Output(.memory),
            errors: Output(.memory), workingDirectory: "/", stop: stop)
        let address = [
            "--timeout", timeout, "--bootstrap-server", "127.0.0.1:\(port)",
        ]
        let code = await Apus.run(words + address, shell)
        return (code, shell.output.contents.text ?? "", shell.errors.contents.text ?? "")
    }
}

extension ClusterFixture {
    /// Who leads the metadata quorum, and the voters' directories, as one node tells.
    func quorum(asked node: Int) async throws -> (leader: Int, voters: [Int: String]) {
        let quorum = try #require(try await apus("quorum", "status", of: node).first)
        var voters: [Int: String] = [:]
        for voter in try #require(quorum["voters"] as? [Object]) {
            voters[try #require(voter["node"] as? Int)] = voter["directory"] as? String ?? ""
        }
        return (try #require(quorum["leader"] as? Int), voters)
    }
}
