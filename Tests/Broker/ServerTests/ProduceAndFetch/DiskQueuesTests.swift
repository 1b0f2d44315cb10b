import Testing

@testable import ApusReplication

@Suite("Checks that wait for their disk") struct DiskQueuesTests {
    @Test("a disk whose checks never end does not hold up another")
    func hangingDisk() {
        var queues = DiskQueues<Int>(width: 2)
        for job in 1...3 { queues.append(job, for: "/hangs") }
        #expect([queues.startNext(), queues.startNext(), queues.startNext()] == [1, 2, nil])
        for job in 4...5 { queues.append(job, for: "/works") }
        #expect([queues.startNext(), queues.startNext()] == [4, nil])
        queues.finish(on: "/works")
        #expect([queues.startNext(), queues.startNext()] == [5, nil])
        queues.finish(on: "/works")
        queues.finish(on: "/hangs")
        #expect(queues.startNext() == 3)
    }
}
