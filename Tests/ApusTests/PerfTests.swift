import Foundation
import Testing

@testable import apus

@Suite("apus perf measures a cluster")
struct PerfTests {
    private func figures(_ lines: [String]) throws -> [String: Double] {
        try JSONDecoder().decode([String: Double].self, from: Data(lines.joined().utf8))
    }

    @Test("what produce writes, consume reads, and both report it")
    func both() async throws {
        let desk = try Desk()
        let written = try figures(await desk("perf produce t -n 3000 --size 10 -z lz4 --json"))
        #expect(written["records"] == 3000 && written["bytes"] == 30_000)
        #expect(try #require(written["p50Milliseconds"]) <= #require(written["maxMilliseconds"]))
        let paced = try figures(await desk("perf produce t -n 11 --size 0 --rate 200 --json"))
        #expect(try #require(paced["seconds"]) >= 0.05)
        let read = try figures(await desk("perf consume t --json"))
        #expect(read["records"] == 3011 && read["bytes"] == 30_000)
        let table = await desk("perf consume t -n 7")
        #expect(table.first == "RECORDS SECONDS RECORDS/S MB/S CPU-US")
        #expect(table.last?.hasPrefix("7 ") == true)
    }

    @Test("records that are refused and a missing topic are failures")
    func failures() async throws {
        let desk = try Desk(["message.max.bytes=1000"])
        let refused = await desk.run("perf produce t -n 2 --size 2000")
        #expect(refused.code == .failed && refused.errors.contains("MESSAGE_TOO_LARGE"))
        #expect(await desk.run("perf consume missing").code == .failed)
        #expect(await desk.run("perf consume t --latest").code == .usage)
    }

    @Test("a percentile is the least value that so many do not exceed")
    func percentiles() {
        let values = (1...200).map(Double.init)
        #expect([500, 990, 999].map { PerfRun.percentile($0, of: values) } == [100, 198, 200])
        #expect(PerfRun.percentile(500, of: [7]) == 7)
    }
}
