import ApusBrokerHarness
import ApusClient
import ApusNetworking
import ApusPrimitives
import ApusTestSupport
import Testing

@testable import ApusGateway

@Suite("A gateway that keeps running") struct UpkeepTests {
    @Test("a renewed certificate is served, and a broken one leaves it in place")
    func renewal() async throws {
        let files = MemoryFileSystem(capacity: 1 << 20, clock: PosixClock())
        func install(_ name: String) throws {
            let content = try PosixFileSystem().readAll(certificateFile(name), limit: 1 << 20)
            try files.open("/store", .replace).write(content, at: 0)
        }
        let trust = ["ssl.truststore.location": certificateFile("ca.pem")]
        let tls = try TLSContext(
            TLSSettings(isServer: false, files: PosixFileSystem()) { trust[$0] })
        try install("elsewhere.pem")
        try await Site.with { site in
            try await site.startGateway(files: files) {
                ($0.registry, $0.records[0].isEncrypted, $0.watchMilliseconds) = ([], true, 20)
                $0.tls["ssl.keystore.location"] = "/store"
            }
            for (name, line) in [("server.pem", "new certificates"), ("expired.pem", "expired")] {
                try install(name)
                try await eventually { site.log.has(line) }
                #expect(try await site.ask("GET /metrics", tls: tls).body.contains("_expiry_"))
            }
        }
    }
}
