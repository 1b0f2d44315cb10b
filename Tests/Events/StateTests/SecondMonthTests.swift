import ApusPrimitives
import ApusTestSupport
import Testing

@testable import ApusEventsNode
@testable import ApusEventsState
@testable import ApusServer

@Suite("A replicated state through deployments and accidents")
struct SecondMonthTests {
    private struct Old: ReplicatedState {
        enum Command: Codable { case add }
        var total = 0

        mutating func apply(_ command: Command) { total += 1 }
    }

    private struct New: ReplicatedState {
        enum Command: Codable { case add, note }
        var total = 0
        var note: String?

        mutating func apply(_ command: Command) {
            if command == .add { total += 1 } else { note = "noted" }
        }
    }

    @Test(
        "an old version runs beside a new one until a command that it lacks, and cannot start past it",
        arguments: Backend.allCases)
    func deployment(backend: Backend) async throws {
        try await Rig.with(backend) { rig in
            let (old, new) = (
                try await rig.start(Old()), try await rig.start(New(), snapshotBytes: 500)
            )
            for _ in 0..<20 { try await new.submit(.add) }
            #expect(try await old.read(\.total) == 20)
            try await new.submit(.note)
            await expect(.decodingFailed, "\"note\" is unknown") { try await old.awaitStop() }
            await expect(.decodingFailed, "of s-commands") { _ = try old.readStale(\.total) }
            let end = try await rig.log.backend.offsets(of: "s-commands", at: .latest)[0]
            try await eventually {
                try await new.submit(.add)
                return try await rig.firstOffset(of: "s-commands") > end
            }
            await expect(.decodingFailed, "in s-snapshots") { _ = try await rig.start(Old()) }
        }
    }

    private struct Dice: ReplicatedState {
        var last = 0

        mutating func apply(_ command: Int) { last = .random(in: 1 ... .max) }
    }

    @Test(
        "a handler that is not deterministic stops the instance that differs from the snapshot",
        arguments: Backend.allCases)
    func divergence(backend: Backend) async throws {
        try await Rig.with(backend) { rig in
            let (writer, other) = (
                try await rig.start(Dice(), snapshotBytes: 500), try await rig.start(Dice())
            )
            try await eventually {
                try await writer.submit(0)
                return (try? other.readStale(\.last)) == nil
            }
            await expect(.diverged, "not deterministic") { try await other.submit(0) }
        }
    }

    @Test(
        "commands that are deleted and created again stop an instance and a start, until a recovery",
        arguments: Backend.allCases)
    func recreated(backend: Backend) async throws {
        try await Rig.with(backend) { rig in
            let counter = try await rig.start(Counter(), snapshotBytes: 500)
            let total = try await rig.addUntilTrimmed(counter)
            try await rig.log.deleteTopic("s-commands")
            await expect(.lostHistory, "log.recover") { try await counter.awaitStop() }
            #expect(counter.lastState.total == total)
            await expect(.lostHistory, "log.recover") { _ = try await rig.start(Counter()) }
            // Enough other records, so that the log is no longer too short.
            let probe = CommandBatch(kind: .probe, writer: 0).encoded
            try await StateTopics(name: "s", log: rig.log)
                .append(Array(repeating: probe, count: total + 50), to: "s-commands")
            await expect(.lostHistory, "is not the record") { _ = try await rig.start(Counter()) }

            struct Doubt: Error {}
            await #expect(throws: Doubt.self) {
                try await rig.log.recover(Counter(), as: "s") { _ in throw Doubt() }
            }
            try await rig.log.recover(Counter(), as: "s") { found in
                #expect((1...total).contains(found.total))
                found.total = 500
            }
            let recovered = try await rig.start(Counter(), snapshotBytes: 500)
            #expect(try await recovered.submit(1) == 501)
            let later = try await rig.addUntilTrimmed(
                recovered, past: try await rig.firstOffset(of: "s-commands"))
            #expect(try await rig.start(Counter()).read(\.total) == later)
        }
    }

    @Test(
        "lost snapshots are written again by a running instance, and refuse a start if there was none",
        arguments: Backend.allCases)
    func lostSnapshots(backend: Backend) async throws {
        try await Rig.with(backend) { rig in
            let counter = try await rig.start(Counter(), snapshotBytes: 500)
            let total = try await rig.addUntilTrimmed(counter)
            try await rig.log.deleteTopic("s-snapshots")
            let topics = try StateTopics(name: "s", log: rig.log)
            try await eventually { (try? await topics.newestSnapshot(atLeast: 0)) != nil }
            try await counter.read { _ in }
            let end = try await topics.end(of: "s-snapshots")
            try await rig.log.backend.trim(before: [Place("s-snapshots", 0): end])
            try await eventually { (try? await topics.newestSnapshot(atLeast: 0)) != nil }
            await counter.close()
            let next = try await rig.start(Counter())
            #expect(try await next.read(\.total) == total)
            await next.close()
            try await rig.log.deleteTopic("s-snapshots")
            await expect(.lostHistory, "no whole snapshot") { _ = try await rig.start(Counter()) }
        }
    }

    @Test(
        "commands that somebody trims are replaced by a new snapshot", arguments: Backend.allCases)
    func trimmedCommands(backend: Backend) async throws {
        try await Rig.with(backend) { rig in
            let counter = try await rig.start(Counter())
            let topics = try StateTopics(name: "s", log: rig.log)
            try await counter.awaitSnapshot()
            try await counter.submit(5)
            let end = try await topics.end(of: "s-commands")
            try await rig.log.backend.trim(before: [Place("s-commands", 0): end])
            try await eventually { try await topics.newestSnapshot(atLeast: end + 1) != nil }
            #expect(
                try await rig.start(Counter()).read(\.total) == 5 && rig.hasWarned("a new snapshot")
            )
        }
    }

    @Test("a recovery finds all commands in a copy whose offsets are lower")
    func renumbered() async throws {
        try await Rig.with(.store) { rig in
            let counter = try await rig.start(Counter(), snapshotBytes: 2000)
            try await rig.addUntilTrimmed(counter, past: 10)
            let total = try await counter.submit(1000)
            await counter.close()
            let topics = try StateTopics(name: "s", log: rig.log)
            await expect(.unknownTopic) { try await rig.log.recover(Counter(), as: "copy") }
            for suffix in ["-commands", "-snapshots"] {
                try await topics.ensure("copy" + suffix)
                try await topics.read(
                    "s" + suffix, from: try await topics.start(of: "s" + suffix), until: .end
                ) {
                    try await topics.append($0.compactMap(\.value?.bytes), to: "copy" + suffix)
                    return true
                }
            }
            await expect(.lostHistory) { _ = try await rig.log.replicate(Counter(), as: "copy") }
            try await rig.log.recover(Counter(), as: "copy")
            #expect(try await rig.log.replicate(Counter(), as: "copy").read(\.total) == total)
        }
    }

    @Test("a recovery of sound topics keeps every command, and stops an instance that still runs")
    func soundRecovery() async throws {
        try await Rig.with(.store) { rig in
            let counter = try await rig.start(Counter())
            let id = CommandID()
            try await counter.submit(3, id: id)
            try await rig.log.recover(Counter(), as: "s")
            await expect(.lostHistory) { try await counter.awaitStop() }
            let recovered = try await rig.start(Counter())
            #expect(try await recovered.submit(3, id: id) == 3)
            #expect(try await recovered.submit(1) == 4)
        }
    }
}

@Suite("A replicated state on three nodes")
struct ThreeNodeTests {
    @Test(
        "its topics are synced and replicated whatever the defaults are, and a lowered setting is reported"
    )
    func settings() async throws {
        let cluster = try await TemporaryCluster.start(
            settings: ["default.replication.factor": "1", "min.insync.replicas": "1"],
            options: nodeOptions)
        let log = cluster.nodes[0].log
        try await log.replicate(Counter(), as: "s", options: stateOptions()).close()
        try await withKafka(cluster.bootstrapServers) { kafka in
            for topic in ["s-commands", "s-snapshots"] {
                try await eventually { (try? await kafka.admin.settings(ofTopic: topic)) != nil }
                #expect(try await log.backend.risks(to: topic) == [])
            }
            let lowered = ["acknowledge.after.flush": "false", "min.insync.replicas": "1"]
            try await kafka.admin.alterSettings(ofTopic: "s-commands", lowered)
            try await eventually { try await log.backend.risks(to: "s-commands").count == 2 }
        }
        await cluster.stop()
    }

    @Test("a node is replaced by calls, and the state goes on with the new one")
    func replacement() async throws {
        let cluster = try await TemporaryCluster.start(options: nodeOptions)
        let first = cluster.nodes[0]
        let counter = try await first.log.replicate(Counter(), as: "s", options: stateOptions())
        try await counter.submit(1)
        await expect(.invalidArgument) { try await first.removeNode(3) }
        await expect(.invalidArgument, "a node that stays") { try await first.removeNode(1) }
        await expect(.invalidArgument) { try await first.addNode(4, at: "nowhere") }

        let admin = Admin(try first.ownClient.get().cluster)
        let voters = try await admin.quorum().voters.compactMap(\.address).joined(separator: ",")
        let address = "127.0.0.1:\(try LoopbackPort.free())"
        let fourth = try await Node.temporary(
            [
                "node.id": "4", "listeners": "PLAINTEXT://127.0.0.1:0,CONTROLLER://\(address)",
                "controller.listener.names": "CONTROLLER",
                "controller.quorum.bootstrap.servers": voters,
                "broker.session.timeout.ms": "9000",
            ], options: nodeOptions)
        try await first.addNode(4, at: address)
        try await first.addNode(4, at: address)
        try await first.removeNode(3) { await cluster.nodes[2].stop() }
        #expect(try await admin.quorum().voters.map(\.id.rawValue) == [1, 2, 4])

        await cluster.nodes[1].stop()
        let joined = try await fourth.log.replicate(Counter(), as: "s", options: stateOptions())
        #expect(try await joined.submit(1) == 2)
        async let stopped = fourth.stop()
        await cluster.stop()
        _ = await stopped
    }
}
