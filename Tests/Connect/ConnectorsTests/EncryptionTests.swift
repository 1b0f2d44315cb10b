import ApusConnectData
import ApusConnectHarness
import ApusEvents
import ApusJSONText
import ApusPrimitives
import Testing

@testable import ApusConnectors

@Suite("The encryption of connectors' secrets") struct EncryptionTests {
    private let secrets: JSONValue = ["database.password": "word"]

    private func key(_ byte: UInt8) throws -> EncryptionKey {
        try #require(EncryptionKey(Base64.encode([UInt8](repeating: byte, count: 32))))
    }

    /// Python's `cryptography` has encrypted this.
    @Test("a stored record opens") func stored() throws {
        let record = SecretsRecord(
            key: "a",
            value: Bytes(
                "aes-256-gcm:4c5469b3:WXUsjmvVb48R++qOcFtu18ZNny8yIHz0CsD6AZe2V2SlkckRvlV1Ek+4XAJWJ3TZ95KHNgj2dkXy2w=="
            ))
        #expect(try .object(record.secrets(with: [key(2), key(1)])) == secrets)
    }

    @Test("no two encryptions are the same, and their length does not show a password's")
    func noHints() throws {
        let values = try [secrets, secrets, ["database.password": "a far longer word"]].map {
            try SecretsRecord($0, as: "a", encryption: key(1)).value.array
        }
        #expect(Set(values).count == 3)
        #expect(Set(values.map(\.count)).count == 1)
    }

    @Test("a record that is changed, cut short or moved does not open") func damage() throws {
        let own = try key(1)
        let sealed = try own.seal(Array("word".utf8), label: "a")
        #expect(try own.open(sealed, label: "a") == Array("word".utf8))
        #expect(try own.open(sealed, label: "b") == nil)
        #expect(try key(2).open(sealed, label: "a") == nil)
        for index in sealed.indices {
            var changed = sealed
            changed[index] ^= 1
            #expect(try own.open(changed, label: "a") == nil)
            #expect(try own.open(Array(sealed[..<index]), label: "a") == nil)
        }
    }

    @Test("a new key encrypts what is stored, with no entry in the catalog") func review()
        async throws
    {
        let bench = try ConnectBench()
        func cluster(_ keys: UInt8...) throws -> ConnectCluster {
            try ConnectCluster(bench.store.log, host: bench.host, limit: 4, keys: keys.map(key))
        }
        let settings = ConnectSettings(
            lines: "connector.class=FileStreamSink\ntopics=t\nname=out\nconfluent.topic.password=w")
        let stored = try await cluster().put("out") { _ in settings }.connector
        #expect(try await cluster().encryptSecrets().exposed == ["out"])
        #expect(try await cluster(1).encryptSecrets().encrypted == 1)
        #expect(try await cluster(1).encryptSecrets().encrypted == 0)
        #expect(try await cluster(2).encryptSecrets().problems.count == 1)
        #expect(try await cluster(2, 1).encryptSecrets().encrypted == 1)
        #expect(try await cluster(2).connector("out") == stored)
        #expect(try await cluster(2).secrets.settings(of: stored).get() == settings)
    }
}
