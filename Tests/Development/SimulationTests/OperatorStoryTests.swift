import ApusSimulation
import ApusTestSupport
import Testing

/// Seed 5 has a single node, and seed 1 has three.
@Suite("An operator of a tiered cluster in the simulator", .needsOptimiser)
struct OperatorStoryTests {
    @Test("a topic that is deleted and then restored is not swept", arguments: [5, 1])
    func deletedTopics(seed: UInt64) throws { try ArchiveSeed(seed: seed).play(.deletedTopics) }

    @Test("a restore keeps the retention of the lost brokers' files", arguments: [5, 1])
    func forgottenRetention(seed: UInt64) throws {
        try ArchiveSeed(seed: seed).play(.forgottenRetention)
    }

    @Test("the advice after old disks brings back all that the bucket has", arguments: [5, 1])
    func oldDisks(seed: UInt64) throws { try ArchiveSeed(seed: seed).play(.oldDisks) }

    @Test("the last copy outlives a deleted bucket, and uploads go on", arguments: [5, 1])
    func deletedBucket(seed: UInt64) throws { try ArchiveSeed(seed: seed).play(.deletedBucket) }

    @Test("a restored job is not ahead of its restored output", arguments: [5, 1])
    func job(seed: UInt64) throws { try ArchiveSeed(seed: seed).play(.job) }

    @Test("twenty seeds have every accident, and forty have both harms of every object")
    func turns() {
        let stories = (1...40).map { OperatorStory(seed: $0) }
        let plain: [OperatorStory] = [
            .oldDisks, .oldDisk, .deletedTopics, .forgottenRetention, .job, .deletedBucket,
            .emptiedBucket, .mistake, .drill,
        ]
        #expect(plain.allSatisfy(stories.prefix(20).contains))
        for object in OperatorStory.Object.allCases {
            for harm in OperatorStory.Harm.allCases {
                let pair: [OperatorStory] = [.repair(object, harm), .restore(object, harm)]
                #expect(pair.contains(where: stories.prefix(20).contains))
                #expect(pair.allSatisfy(stories.contains))
            }
        }
    }
}
