import ApusEventsNode
import ApusPrimitives
import ApusTestDoubles
import Testing

@testable import ApusEvents

@Suite("Local copies are caches") struct CopyDurabilityTests {
    private struct CountedSyncs: FileFaults {
        let count = Watched(0)

        func before(_ call: FileCall, _: String) {
            if case .synchronize = call { count.update { $0 += 1 } }
        }
    }

    @Test("a write waits for no sync, even if the copy's topic has the default durability")
    func noSyncs() async throws {
        let (site, machine, syncs) = (Site(), EventRuntime.system.world, CountedSyncs())
        defer { withExtendedLifetime(site) {} }
        let world = World(
            clock: machine.clock, random: machine.random, files: FaultyFileSystem(syncs),
            background: machine.background, log: machine.log)
        // Only with an executor does the store use the runtime's files.
        let runtime = EventRuntime(world: world, executor: globalConcurrentExecutor) { _ in }
        let copies = try CopyStore("totals", in: site.root, runtime)
        let new = try copies.begin(0)
        let stored = try await copies.store.createTopic("partition-1").partition(0)
        #expect(new.topic.settings.durability == .pageCache)
        let checkpoint = CopyStore.Checkpoint(next: 1, completeAt: 0)
        for log in [new, stored] {
            // The first write creates the segment.
            try await copies.append([NewRecord("1", key: "k")], to: log)
            let before = syncs.count.value
            try await copies.write([NewRecord("2", key: "k")], checkpoint, of: Bytes("a"), to: log)
            #expect(syncs.count.value == before)
        }
        await copies.close()
    }
}
