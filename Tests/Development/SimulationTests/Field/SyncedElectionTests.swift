import ApusMetadata
import ApusPrimitives
import ApusTestSupport
import ApusWireProtocol
import Testing

@testable import ApusSimulation

/// The replicas are on brokers 3, 4 and 5, and 5 does not come back from the power cut.
@Suite("Elections after a power cut of a synced topic", .needsOptimiser) struct SyncedElectionTests
{
    private static let setting = "acknowledge.after.flush"

    private func field(isSynced: Bool = true) throws -> ClusterField {
        let field = try ClusterField(of: 5, settings: [(Self.setting, "\(isSynced)")])
        try write(0..<3, field)
        return field
    }

    private func write(_ numbers: Range<Int32>, _ field: ClusterField) throws {
        for number in numbers { try field.insist(field.records(number..<number + 1)) }
    }

    private func set(isSynced: Bool, _ field: ClusterField) throws {
        var request = IncrementalAlterConfigsRequest()
        request.resources = [
            .with {
                ($0.resourceType, $0.resourceName) = (2, ClusterField.topicName)
                $0.configs = [.with { ($0.name, $0.value) = (Self.setting, "\(isSynced)") }]
            }
        ]
        #expect(try field.call(1, request, version: 1)?.responses.first?.errorCode == 0)
        try field.scene.pass(milliseconds: 200)
    }

    /// Broker 5 leaves the in-sync set first, so the other two lose their eligibility only by restarting.
    private func cutPower(_ field: ClusterField, meanwhile: () -> Void = {}) throws {
        field.node(5).losePower(.nothing)
        try field.until("5 is out") { try field.partition().isr.count == 2 }
        try write(3..<6, field)
        for id: Int32 in [3, 4] { field.node(id).losePower(.nothing) }
        meanwhile()
        try field.start([3, 4])
    }

    private func requireNoLeader(_ field: ClusterField) throws {
        try field.scene.pass(milliseconds: 2000)
        #expect(try field.partition().leader == .none)
    }

    @Test("two replicas go on with every acknowledged record", arguments: [false, true])
    func twoReturn(isSwitchedOn: Bool) throws {
        let field = try field(isSynced: !isSwitchedOn)
        if isSwitchedOn { try set(isSynced: true, field) }
        try cutPower(field)
        try write(6..<7, field)
        try field.requireRecords(0..<7)
        #expect(try field.partition().leaderRecoveryState == .recovered)
    }

    @Test("that holds if all three machines of a cluster lose their power at once, and again")
    func allAtOnce() throws {
        let field = try ClusterField(overrides: ["log.\(Self.setting)=true"])
        try write(0..<3, field)
        for node in field.scene.nodes { node.losePower(.nothing) }
        try field.start([1, 2])
        try write(3..<6, field)
        for id: Int32 in [1, 2] { field.node(id).losePower(.nothing) }
        try field.start([1, 2])
        try field.requireRecords(0..<6)
        try field.start([3])
        try field.requireEqualReplicas()
    }

    @Test("they wait if the setting was off for the last records, even if it is on again")
    func switchedOff() throws {
        let field = try field()
        try set(isSynced: false, field)
        field.node(5).losePower(.nothing)
        try write(3..<6, field)
        for id: Int32 in [3, 4] { field.node(id).losePower(.nothing) }
        // The controllers need a third vote to change the setting.
        try field.start([5])
        try field.until("nobody leads") { try field.partition().leader == .none }
        try set(isSynced: true, field)
        field.node(5).losePower(.nothing)
        try field.start([3, 4])
        try requireNoLeader(field)
    }

    @Test("they wait if a disk is from an earlier incarnation")
    func olderDisk() throws {
        let field = try field()
        let backup = field.node(4).backUp()
        field.node(4).kill()
        try field.start([4])
        try field.requireEqualReplicas()
        try cutPower(field) { field.node(4).restore(backup) }
        try requireNoLeader(field)
    }

    @Test("they wait if a log is gone")
    func lostLog() throws {
        let field = try field()
        try cutPower(field) {
            field.node(4).change { disk in
                for path in disk.paths.sorted() where path.hasPrefix("/data/field-0/") {
                    disk.remove(path)
                }
            }
        }
        try requireNoLeader(field)
    }
}
