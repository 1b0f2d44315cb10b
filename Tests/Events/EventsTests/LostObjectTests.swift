import ApusEventsNode
import Foundation
import Testing

@Suite("Readers of a store whose archive has lost evicted records") struct LostObjectTests {
    @Test(
        "the steps that the errors name get a consumer and a job past them",
        arguments: [false, true])
    func skipping(isJobsLastRecordLost: Bool) async throws {
        let site = Site()
        defer { withExtendedLifetime(site) {} }
        let bucket = site.root + "/archive"
        var options = LogStore.Options()
        options.archive = ArchiveSettings(DirectoryObjectStore(bucket))
        options.archive?.interval = nil
        options.archive?.localBytes = 0
        let store = try await LogStore.open(site.root + "/store", options: options)
        var settings = TopicSettings()
        settings.segmentBytes = 1024
        _ = try await store.createTopic("in", settings: settings)
        let log = store.log
        let input = numbers("in")
        let output = numbers("out")
        try await log.ensure(output, keeping: .forever)
        var counting = StreamJob("count")
        counting.addUp(input, into: output)
        let job = counting

        try await log.append(1, key: "a", to: input)
        if isJobsLastRecordLost { try await log.run(job, until: .end) }
        #expect(try await log.rest(of: input, as: "reader") == [1])
        for _ in 1..<30 { try await log.append(1, key: "a", to: input) }
        try await store.archiveNow()
        try await store.runHousekeeping()
        for name in try FileManager.default.subpathsOfDirectory(atPath: bucket)
        where name.hasSuffix(".piece") {
            try FileManager.default.removeItem(atPath: bucket + "/" + name)
        }

        let ofJob = await #expect(throws: EventLogError.self) {
            try await log.run(job, until: .end)
        }
        let ofReader = await #expect(throws: EventLogError.self) {
            _ = try await log.rest(of: input, as: "reader")
        }
        for error in [ofJob, ofReader] {
            #expect(error?.description.contains("skipLostRecords") == true)
        }
        let lost = try await store.skipLostRecords()
        let left = 30 - (try #require(lost.last)).offsets.upperBound
        try #require(left > 0)
        if isJobsLastRecordLost {
            let refusal = await #expect(throws: EventLogError.self) {
                try await log.run(job, until: .end)
            }
            #expect(refusal?.description.contains("log.reset(job, in:, partitions:, to:)") == true)
            try await log.reset(job, in: input, to: .offset(30 - left))
        }
        let total: Int64 = isJobsLastRecordLost ? 1 + left : left
        try await log.run(job, until: .end)
        #expect(try await log.rowsInOrder(output).last?.value == total)
        #expect(try await log.rest(of: input, as: "reader").count == Int(left))
        try await store.close()
    }
}
