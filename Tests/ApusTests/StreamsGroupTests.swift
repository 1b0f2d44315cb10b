internal import ApusBrokerHarness
internal import ApusClient
internal import ApusMetadata
internal import ApusPrimitives
internal import ApusWireProtocol
internal import Testing

@Suite("apus and streams groups", .timeLimit(.minutes(5))) struct StreamsGroupTests {
    @Test("a group is listed with its lag, described with its tasks, reset and deleted")
    func application() async throws {
        let desk = try Desk(["group.streams.initial.rebalance.delay.ms=0"])
        await desk("topic create wide --partitions 2")
        await desk("topic create narrow --partitions 1")
        await desk("produce narrow", input: "a\nb\n")
        var request = StreamsGroupHeartbeatRequest()
        (request.groupId, request.memberId, request.processId) = ("app", "m", "p")
        (request.activeTasks, request.standbyTasks, request.warmupTasks) = ([], [], [])
        request.rebalanceTimeoutMs = 60_000
        request.topology = .with {
            $0.subtopologies = [
                .with { ($0.subtopologyId, $0.sourceTopics) = ("0", ["narrow", "wide"]) }
            ]
        }
        try await send(request, desk)

        #expect(await desk("group list").last == "app Stable streams streams 1 1 2")
        let lines = await desk("group describe app")
        #expect(
            lines.first?.hasPrefix("group app state Stable type streams assignor sticky") == true)
        #expect(lines.count { $0.hasPrefix("narrow") || $0.hasPrefix("wide") } == 3)
        #expect(lines.last == "m p 0_0,0_1 -")
        let json = await desk("group describe app --json").joined()
        #expect(json.contains(#""process":"p","activeTasks":["0_0","0_1"],"standbyTasks":[]"#))

        (request.memberEpoch, request.topology) = (-1, nil)
        try await send(request, desk)
        await desk("group reset-offsets app --topic narrow --to-latest --execute")
        #expect(await desk("group list").last == "app Empty streams streams 1 0 0")
        #expect(await desk("group delete app --execute").last == "app Empty 0 1 deleted")
    }

    private func send(_ request: StreamsGroupHeartbeatRequest, _ desk: Desk) async throws {
        // Loads the coordinator.
        _ = await desk.run("group describe app")
        try await desk.withCluster { cluster in
            let partition = TopicPartition(topic: "wide", partition: PartitionIndex(0))
            try #require(try await cluster.callLeader(of: partition, request).errorCode == 0)
        }
    }
}
