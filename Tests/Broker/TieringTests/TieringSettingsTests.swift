import ApusLogEngine
import ApusMetadata
import ApusPrimitives
import ApusRecordFormat
import ApusWireProtocol
import Testing

@testable import ApusReplication
@testable import ApusServer

@Suite("Which topics are tiered, and for how long") struct TieringSettingsTests {
    @Test("new topics are tiered unless they cannot be, and a refusal says what to do")
    func creation() async throws {
        let cases: [(String, [String: String], isTiered: Bool, refusal: String?)] = [
            ("plain", [:], true, nil), ("__own", [:], false, nil),
            ("off", ["remote.storage.enable": "false"], false, nil),
            ("table", ["cleanup.policy": "compact,delete"], false, nil),
            (
                "both", ["cleanup.policy": "compact", "remote.storage.enable": "true"], false,
                "remote.log.delete.on.disable=true"
            ),
            ("long", ["retention.ms": "5", "local.retention.ms": "6"], false, "exceeds"),
            ("all", ["retention.bytes": "5", "local.retention.bytes": "-1"], false, "exceeds"),
        ]
        try await TieredCluster.run { cluster in
            for (name, settings, isTiered, refusal) in cases {
                let text = try await cluster.create(name, settings)
                #expect(refusal.map { text?.contains($0) == true } ?? (text == nil), "\(name)")
                let archive = try cluster.view().image.topic(named: name)?.archive
                #expect((archive != nil) == isTiered, "\(name)")
            }
            #expect(try await cluster.set(["cleanup.policy": "compact"], of: "plain") != nil)
            #expect(
                try await cluster.set(["log.cleanup.policy": "compact"], of: "", .broker) != nil)
            var replace = AlterConfigsRequest()
            replace.resources = [.with { ($0.resourceType, $0.resourceName) = (2, "plain") }]
            #expect(try await cluster.send(replace, 2).responses[0].errorCode == 0)

            let image = try cluster.view().image
            var records: [MetadataRecord] = []
            image.forEachRecord { records.append($0) }
            let copy = try MetadataImage(clusterID: image.clusterID)
                .applying(records, at: .zero, epoch: LeaderEpoch(1))
            #expect(copy.topic(named: "plain")?.archive != nil)
            #expect(copy.topics == image.topics && copy.archiveFolder == image.archiveFolder)
        }
    }

    @Test("turning it off needs consent and drops the archive, and then the URL may go")
    func wayBack() async throws {
        try await TieredCluster.run { cluster in
            try await cluster.create("t")
            try await cluster.write(0..<20, to: "t")
            try await cluster.evict("t")
            let archive = try #require(try cluster.head(of: "t")).archive
            var downgrade = UpdateFeaturesRequest()
            downgrade.featureUpdates = [
                .with { ($0.feature, $0.upgradeType) = ("apus.archive.version", 2) }
            ]
            #expect(try await cluster.send(downgrade, 1).errorCode != 0)
            let url = cluster.settings.removeValue(forKey: "remote.storage.url")
            let error = await #expect(throws: (any Error).self) { try await cluster.restart() }
            #expect(error.map { "\($0)" }?.contains("needs remote.storage.url") == true)
            cluster.settings["remote.storage.url"] = url
            try await cluster.start(1)

            var off = ["remote.storage.enable": "false"]
            #expect(try await cluster.set(off, of: "t")?.contains("delete.on.disable") == true)
            off["remote.log.delete.on.disable"] = "true"
            #expect(try await cluster.set(off, of: "t") == nil)
            #expect(try cluster.view().image.droppedArchives[archive] != nil)
            try await cluster.write(20..<25, to: "t")
            #expect(try await cluster.offset(at: -2, of: "t") == 20)
            #expect(try await cluster.send(downgrade, 1).errorCode == 0)
            cluster.settings["remote.storage.url"] = nil
            try await cluster.restart()
            #expect(try await cluster.read("t", from: 20) == Array(20..<25))
            #expect(try cluster.view().image.archiveFolder == nil)
            let refusal = try await cluster.set(["remote.storage.enable": "true"], of: "t")
            #expect(refusal?.contains("broker 1 was started without remote.storage.url") == true)
        }
    }

    @Test("retention counts each byte once, and a start inside a segment stalls no upload")
    func retention() async throws {
        try await TieredCluster.run(["log.local.retention.bytes": "-1"]) { cluster in
            try await cluster.create("t", ["remote.storage.enable": "false"])
            try await cluster.write(0..<50, to: "t")
            try await cluster.deleteRecords(of: "t", before: 2)
            let size = try batch(10).count
            // This age reaches back before 1970.
            let limits = ["retention.bytes": "\(30 * size)", "retention.ms": "\(Int64.max)"]
            try await cluster.set(["remote.storage.enable": "true"], of: "t")
            try await cluster.retry(until: "archived") {
                try cluster.head(of: "t")?.end == Offset(50)
            }
            #expect(try await cluster.offset(at: -2, of: "t") == 2)
            try await cluster.set(limits, of: "t")
            try await cluster.retry(until: "trimmed") {
                try await cluster.offset(at: -2, of: "t") > 2
            }
            let start = try await cluster.offset(at: -2, of: "t")
            #expect((10...20).contains(start))
            #expect(try await cluster.read("t", from: start) == Array(Int(start)..<50))
            // Records that were never uploaded expire too.
            try await cluster.set(["remote.log.copy.disable": "true"], of: "t")
            try await cluster.write(50..<60, to: "t")
            try await cluster.set(["retention.ms": "1"], of: "t")
            try await cluster.retry(until: "expired") {
                try await cluster.offset(at: -2, of: "t") == 60
            }
        }
    }

    @Test("the keeper goes by a delete delay that is set while it runs")
    func deleteDelay() async throws {
        let settings = [
            "internal.remote.storage.catalog.interval.ms": "20",
            "internal.remote.storage.sweep.interval.ms": "20",
        ]
        try await TieredCluster.run(settings) { cluster in
            try await cluster.create("t")
            try await cluster.set(["remote.storage.delete.delay.ms": "0"], of: "", .broker)
            let off = ["remote.storage.enable": "false", "remote.log.delete.on.disable": "true"]
            #expect(try await cluster.set(off, of: "t") == nil)
            try await cluster.retry(until: "the archive is swept") {
                let image = try cluster.view().image
                return image.topic(named: "t")?.archive == nil && image.droppedArchives.isEmpty
            }
        }
    }

    @Test("a disk above its limit evicts, whatever the local retention")
    func fullDisk() async throws {
        let settings = [
            "log.local.retention.bytes": "-1", "internal.remote.storage.disk.percent": "0",
        ]
        try await TieredCluster.run(settings) { cluster in
            try await cluster.create("t")
            try await cluster.write(0..<40, to: "t")
            try await cluster.retry(until: "evicted") { try cluster.log(of: "t").sizeInBytes < 200 }
            #expect(try await cluster.read("t") == Array(0..<40))
        }
    }
}
