internal import ApusBrokerHarness
internal import ApusTestSupport
internal import Foundation
internal import Testing

@testable internal import apus

extension Desk {
    /// Returns when all has arrived.
    func follow(
        _ source: Desk, _ options: String = "", at location: SourceLocation = #_sourceLocation
    ) async {
        await self("standby start --source \(source.broker.address) \(options)", at: location)
        await self("standby status --wait-current", at: location)
    }

    /// Returns when the command prints the text, whatever its exit code.
    func awaitText(_ text: String, from line: String = "standby status") async throws {
        var said = ""
        try await eventually(said, every: .milliseconds(50)) {
            said = await run(line).lines.joined(separator: "\n")
            return said.contains(text)
        }
    }

    /// Each record as its offset and its value.
    func records(of topic: String) async -> [String] {
        await self("consume \(topic) -f %o:%s\\n")
    }

    func refusesWrites(to topic: String) async -> Bool {
        await run("produce \(topic)", input: "refused\n").errors.contains("POLICY_VIOLATION")
    }
}
