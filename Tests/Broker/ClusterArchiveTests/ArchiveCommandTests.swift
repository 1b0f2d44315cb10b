import ApusBrokerHarness
import Testing

@testable import apus

@Suite("apus archive")
struct ArchiveCommandTests {
    private func fill(_ broker: TestBroker) async throws {
        try await expect(
            "topic create orders --partitions 1 --config retention.ms=987654321", at: broker)
        try await expect(
            "topic create prices --partitions 1 --config cleanup.policy=compact", at: broker)
        try await expect("produce orders", input: "a\nb\nc\n", at: broker)
        try await expect("acl add --allow User:alice --producer --topic orders", at: broker)
        try await expect("quota set --user alice producer_byte_rate=4321", at: broker)
        try await expect("user set keyholder", input: "hush\n", at: broker)
        try await expect(
            "config set --all-brokers listener.name.x.ssl.key.password=swordfish", at: broker)
        try await wait(for: "archive status", at: broker, toSay: "active", "orders 1 3 ")
        try await expect(
            "group reset-offsets billing --topic orders --to-offset 2 --execute", at: broker)
    }

    @Test("a new cluster takes the folder over, which halts the old one until it is resumed")
    func takeover() async throws {
        let bucket = try TestBucket()
        let (old, new) = (try bucket.broker(), try bucket.broker())
        try await expect("archive status", at: new, says: "is unused")
        try await expect(
            "archive restore", at: new, .failed, says: "has no catalog of another cluster")
        try await fill(old)
        try await wait(for: "archive restore", at: new, toSay: "groups 1", "orders 1 3 ")
        #expect(!bucket.holds("swordfish") && !bucket.holds("keyholder") && bucket.holds("billing"))
        try await expect(
            "archive restore --execute", at: old, .failed, says: "has orders, prices",
            "empty log directories")
        try await expect(
            "archive restore --folder ../x", at: new, .failed, says: "no catalog in folder")
        try await expect(
            "archive restore", at: new, says: "from a backup: prices", "apus user set: 1",
            "ssl.key.password",
            "nothing was changed")

        try await expect("archive restore --execute", at: new, says: "is restored")
        try await expect("archive restore --execute", at: new, says: "is already restored")
        try await expect("produce orders", input: "d\n", at: new)
        try await expect("consume orders --format %o:%s,", at: new, says: "0:a,1:b,2:c,3:d,")
        try await expect("group describe billing", at: new, says: "orders 0 2 4")
        try await expect("config get --topic orders", at: new, says: "987654321")
        try await expect("acl list", at: new, says: "User:alice")
        try await expect("quota list", at: new, says: "4321")
        try await expect("archive status --json", at: new, says: "\"state\":\"active\"")

        try await wait(for: "cluster", at: old, toSay: "the archive is halted")
        try await expect("archive status", at: old, .failed, says: "halted", "apus archive resume")
        try await expect(
            "archive recreate --execute", at: old, .failed, says: "apus archive resume")
        try await expect("archive resume", at: new, says: "is not halted")
        try await wait(
            for: "archive restore --drill", at: try bucket.broker(), toSay: "orders 1 4 ")
        new.stop()
        try await expect("archive resume", at: old, .failed, says: "records of orders-0")
        try await expect("archive resume --discard-other", at: old, says: "has resumed")
        try await wait(for: "archive status", at: old, toSay: "active")
    }

    @Test("a cluster with an ACL or a quota that the catalog lacks is not restored")
    func surplusRights() async throws {
        let bucket = try TestBucket()
        let (old, new) = (try bucket.broker(), try bucket.broker())
        try await fill(old)
        try await wait(for: "archive restore", at: new, toSay: "groups 1", "orders 1 3 ")
        for user in ["alice", "leaver"] {
            try await expect("acl add --allow User:\(user) --producer --topic orders", at: new)
            try await expect("quota set --user \(user) producer_byte_rate=7777", at: new)
        }
        try await wait(for: "quota list", at: new, toSay: "leaver")
        try await expect(
            "archive restore --execute", at: new, .failed,
            says:
                "lacks: an ACL of User:leaver on orders, the quota producer_byte_rate of user leaver."
        )
        try await expect("acl remove --principal User:leaver --execute", at: new)
        try await expect("quota unset --user leaver producer_byte_rate", at: new)
        try await wait(for: "archive restore --execute", at: new, toSay: "is restored")
        try await expect("quota list", at: new, says: "4321")
    }

    @Test("a broker without a bucket is named")
    func withoutBucket() async throws {
        let broker = try TestBroker()
        for command in ["status", "restore", "resume"] {
            try await expect("archive \(command)", at: broker, .failed, says: "remote.storage.url")
        }
    }
}
