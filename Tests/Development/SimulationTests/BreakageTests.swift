import ApusTestSupport
import Testing

@testable import ApusSimulation

@Suite("One broken node costs neither writes nor records", .needsOptimiser)
struct BreakageTests {
    /// `simulate breakages` runs all cases. A prime step meets every harm and every kind of file.
    private static let step = 13
    private static let untidy = Result {
        try BreakageCase.all(
            for: BreakageTarget(layout: .combined, role: .leader), of: BreakageCase.untidyFamilies)
    }

    @Test("a sample of the enumeration keeps the promise", arguments: BreakageTarget.all.indices)
    func sample(number: Int) throws {
        let cases = try BreakageCase.all(
            for: BreakageTarget.all[number], of: BreakageCase.plainFamilies)
        #expect(cases.count > 100)
        for (index, one) in cases.enumerated() {
            // The other families have few cases, so a third of them run.
            let step = one.breakage is FileBreakage ? Self.step : 3
            if index % step != number % step { continue }
            try one.run(compares: false)
        }
    }

    @Test(
        "a follower that gets records while its requests are lost says that it cannot reach the leader"
    )
    func oneWayStream() throws {
        let name = "dedicated leader: staggered by 1 s, link, packets from node 5, then node 6"
        try #require(try BreakageCase.all(containing: [name]).first).run()
    }

    @Test("a leader whose only running peer is stalled does not take its own link for narrow")
    func stalledEcho() throws {
        let target = BreakageTarget(layout: .dedicated, role: .follower)
        let cases = try BreakageCase.all(for: target, of: [BesideStoppedNode.self])
        let stall = try #require(cases.first { $0.breakage.name.hasSuffix("stall, the disk") })
        try stall.run(compares: false) { #expect($0.firstRange(of: "link is narrow") == nil) }
    }

    @Test("writes go on in time if a leader is cut off just after it has removed a follower")
    func cutOffAfterEviction() throws {
        let name = "staggered by 5 s, link, packets from node 3, then node 1"
        // The clients' back-offs decide on which side of the limit the wait ends.
        try withKnownIssue(
            "a leader that min.insync.replicas needs stays until its session ends",
            isIntermittent: true
        ) {
            try run(name, of: Staggered.self, on: .leader)
        } matching: { issue in
            issue.error.map { "\($0)".contains("ms for a write") } ?? false
        }
    }

    @Test("a leader with a stalled loop keeps the follower that it needs to be replaced")
    func followerOnStalledLoop() throws {
        let target = BreakageTarget(layout: .dedicated, role: .leader)
        let cases = try BreakageCase.all(for: target, of: [ProcessBreakage.self])
        let stall = try #require(cases.first { $0.breakage.name == "stall, loop 1" })
        try stall.run(trace: { line in
            #expect(line.firstRange(of: "followers do not fetch") == nil)
        })
    }

    @Test("the health check names a leader whose links all go on and off")
    func unsteadyLeader() throws {
        let name = "intermittent, 3 s on and 1 s off, link, packets from all nodes"
        let target = BreakageTarget(layout: .dedicated, role: .leader)
        let cases = try BreakageCase.all(for: target, of: [Intermittent.self])
        try #require(cases.first { $0.breakage.name == name }).run()
    }

    @Test(
        "writes do not keep waiting for a former leader",
        arguments: [
            "synced, slow, syncs of 3000 ms",
            "intermittent, 3 s on and 1 s off, link, broker connections with all nodes",
            "intermittent, 8 s on and 4 s off, stall, the disk",
        ])
    func formerLeader(name: String) throws {
        let target = BreakageTarget(layout: .dedicated, role: .leader)
        let cases = try BreakageCase.all(for: target, of: [Synced.self, Intermittent.self])
        try #require(cases.first { $0.breakage.name == name }).run()
    }

    @Test(
        "a case of each axis satisfies both oracles",
        arguments: [
            "staggered by 3 s, link, broker connections from",
            "intermittent, 8 s on and 4 s off, link, all connections with",
            "slow, pauses of 3000 ms",
            "beside stopped node",
            "during bulk deletion, killed",
            "nearly full, stop alone, /data/watched-0/middle.*",
            "synced, slow, syncs of 3000 ms",
            "synced, a power cut, and the node was stopped before",
            "running, /data/watched-0/oldest.* removed",
            "topic deleted, after /data/doomed-0/* was removed on all",
            "gaps, the stopped replicas lose their segments [0, 1, 2]",
        ])
    func axis(name: String) throws {
        try #require(try Self.untidy.get().first { $0.breakage.name.hasPrefix(name) }).run()
    }

    /// Runs one case of a combined cluster.
    private func run(
        _ name: String, of family: any ApusSimulation.Breakage.Type, on role: BreakageTarget.Role
    ) throws {
        let target = BreakageTarget(layout: .combined, role: role)
        let cases = try BreakageCase.all(for: target, of: [family])
        try #require(cases.first { $0.breakage.name.hasPrefix(name) }).run()
    }

    @Test("a large batch on steady links moves no leader and raises no alarm", arguments: [13, 33])
    func largeBatch(seconds: Int) throws {
        try run("large batch, \(seconds) s", of: LargeBatchBreakage.self, on: .leader)
    }

    @Test("writes do not wait for the one follower that a large batch reaches slowly")
    func largeBatchForOneFollower() throws {
        try run("large batch", of: LargeBatchBreakage.self, on: .follower)
    }

    @Test(
        "a leader on a narrow link is replaced, unless all links are narrow",
        arguments: ["narrow, both ways", "narrow, the links of all brokers"])
    func narrowLink(name: String) throws { try run(name, of: NarrowBreakage.self, on: .leader) }

    @Test(
        "a leader whose link makes no progress is replaced",
        arguments: ["no packet above", "all responses"])
    func stuckLink(name: String) throws {
        try run("stuck link, \(name)", of: StuckLinkBreakage.self, on: .leader)
    }

    @Test("writes that need a follower go on after a firewall has forgotten its connections")
    func forgottenConnections() throws {
        let name = "forgotten with a minimum of 3, broker connections with all nodes"
        try run(name, of: ForgottenBreakage.self, on: .follower)
        try run("beside stopped node 1, forgotten", of: BesideStoppedNode.self, on: .follower)
    }

    @Test(
        "a consumer leaves a follower that has fallen out of sync",
        arguments: ["used up, space", "link, all connections with node"])
    func nearbyConsumer(fault: String) throws {
        try run("read nearby, \(fault)", of: ReadNearby.self, on: .follower)
    }

    @Test("the health check names a node on which the sync of one segment hangs")
    func hungSegment() throws { try run("hung sync", of: HungSegmentBreakage.self, on: .follower) }

    @Test("a keep-alive is acknowledged unless the way or the other end is gone")
    func keepAlive() throws {
        let trial = try BreakageTrial(BreakageTarget(layout: .combined, role: .follower))
        let fabric = trial.cluster.scene.fabric
        let victim = trial.victim
        let leader = try #require(trial.topic.leader)
        let links = fabric.links.filter { $0.isWhole && $0.joins(victim.host, leader.host) }
        try #require(links.count >= 2)
        victim.pause(milliseconds: 1000)
        #expect(links[0].isAcknowledged)
        fabric.close(from: victim.host, to: leader.host)
        #expect(!links[0].isAcknowledged)
        fabric.openAll()
        links[0].forget()
        #expect(!links[0].isAcknowledged)
        #expect(links[1].isAcknowledged)
        victim.kill()
        #expect(!links[1].isAcknowledged)
    }

    @Test("a dedicated controller that hangs costs no writer its broker")
    func hungController() throws {
        let target = BreakageTarget(layout: .dedicated, role: .controller)
        let cases = try BreakageCase.all(for: target, of: [ProcessBreakage.self])
        try #require(cases.first { $0.breakage.name == "stall, the quorum's loop" }).run()
    }
}
