import ApusPrimitives
import Testing

@testable import ApusHealing

@Suite("A broker judges its waits beside those of its peers")
struct FitnessTests {
    /// Broker 1 of three, all of them voters, with one log directory.
    private struct Broker {
        var fitness = Fitness()
        var means: [BrokerID: Int64?] = [BrokerID(2): 5, BrokerID(3): 5]
        var silent: [BrokerID] = []
        var isReplaced = false
        private var disk = ProbeWait()
        private var (now, probeEnd): (Int64, Int64) = (0, 0)

        private func time(_ milliseconds: Int64) -> MonotonicTime {
            MonotonicTime(nanoseconds: 0).adding(milliseconds: milliseconds)
        }

        mutating func run(seconds: Int, syncs: Int64 = 5, late: Int64 = 0) {
            for _ in 0..<seconds {
                now += 1000 + late
                if probeEnd < now { disk.end(at: time(probeEnd)) }
                disk.tick()
                if !disk.isRunning {
                    disk.begin(at: time(now))
                    probeEnd = now + syncs
                }
                var facts = DirectoryFacts()
                facts.holdsMetadataLog = true
                fitness.note([facts])
                var waits = WorkWaits()
                waits.disks = [disk]
                waits.lateMilliseconds = late
                fitness.tick(waits)
                var reports = PeerReports()
                reports.silent = silent
                reports.peers = means.filter { !silent.contains($0.key) }.map { ($0, 0, $1, true) }
                fitness.standing.hasLeft = isReplaced
                fitness.note(
                    reports, (Array(means.keys), 2, true), askedAtTicks: fitness.longestTicks)
            }
        }

        mutating func setPeers(mean: Int64?) { means = means.mapValues { _ in mean } }

        var hangs: Bool { fitness.trouble(of: 0) == .hangs }
        var limps: Bool { fitness.directories.first?.waits.isSlow == true }
        var stutters: Bool { fitness.trouble(of: 0) == .stutters }

        /// The seconds with quick syncs until the disk is no longer slow.
        mutating func recover() -> Int {
            var seconds = 0
            while limps, seconds < 1000 {
                run(seconds: 1)
                seconds += 1
            }
            return seconds
        }
    }

    @Test("a disk is slow after a few slow syncs", arguments: [600, 1000, 3000] as [Int64])
    func slowDisk(syncs: Int64) {
        var broker = Broker()
        broker.run(seconds: 7, syncs: syncs)
        #expect(!broker.limps)
        broker.run(seconds: 6, syncs: syncs)
        #expect(broker.limps && broker.fitness.reasonToResign != nil)
        #expect(!broker.stutters && !broker.fitness.isStalled)
    }

    @Test("two pauses are no verdict, however long", arguments: [3000, 600_000] as [Int64])
    func pauses(late: Int64) {
        var broker = Broker()
        broker.run(seconds: 2, late: late)
        #expect(!broker.stutters)
        broker.run(seconds: 1, late: late)
        #expect(broker.stutters && !broker.limps)
    }

    @Test("a broker that paused stays out for as long as its disk is slow")
    func pausesFromDisk() {
        var broker = Broker()
        broker.run(seconds: 3, late: 3000)
        broker.run(seconds: 60, syncs: 2000)
        #expect(broker.stutters)
        broker.run(seconds: 25)
        #expect(!broker.stutters)
    }

    @Test("a hang ends with its wait, and leaves no verdict")
    func oneHang() {
        var broker = Broker()
        broker.run(seconds: 5, syncs: 30_000)
        #expect(broker.hangs && !broker.fitness.wantsFence)
        broker.run(seconds: 5)
        #expect(broker.fitness.wantsFence)
        broker.run(seconds: 22)
        #expect(!broker.hangs && !broker.fitness.isStalled && !broker.limps)
    }

    @Test("each relapse doubles the back-off, until the disk has been well for long")
    func backOff() {
        var broker = Broker()
        let seconds = [0, 0, 0, 700].map { wellSeconds in
            broker.run(seconds: wellSeconds)
            broker.run(seconds: 12, syncs: 900)
            return broker.recover()
        }
        #expect(seconds == [21, 41, 81, 21])
    }

    @Test(
        "no disk is slow beside peers that wait too, or do not say",
        arguments: [800, nil] as [Int64?])
    func saturatedMachine(mean: Int64?) {
        var broker = Broker()
        broker.setPeers(mean: mean)
        for round in 0..<200 {
            broker.run(seconds: 4, syncs: [3000, 20, 1500, 700][round % 4])
            #expect(!broker.limps)
        }
    }

    @Test("a slow disk is cleared when its peers become as slow")
    func peersSlowDown() {
        var broker = Broker()
        broker.run(seconds: 20, syncs: 900)
        broker.means[BrokerID(2)] = 900
        broker.run(seconds: 1, syncs: 900)
        #expect(broker.limps)
        broker.setPeers(mean: 900)
        broker.run(seconds: 1, syncs: 900)
        #expect(!broker.limps)
    }

    @Test("a voter that the quorum needs gives up nothing")
    func neededVoter() {
        var broker = Broker()
        broker.silent = [BrokerID(3)]
        broker.run(seconds: 30, syncs: 99_000)
        #expect(!broker.hangs && !broker.fitness.isStalled)
        #expect(broker.fitness.reasonToResign == nil)
    }

    @Test("one whose vote still works gives up its partitions, but does not resign")
    func workingVote() {
        var broker = Broker()
        broker.silent = [BrokerID(3)]
        broker.run(seconds: 3, late: 3000)
        #expect(broker.stutters && broker.fitness.reasonToResign == nil)
    }

    @Test("without a quorum it takes back what nobody has taken over", arguments: [false, true])
    func takingBack(isReplaced: Bool) {
        var broker = Broker()
        broker.run(seconds: 10, syncs: 99_000)
        (broker.silent, broker.isReplaced) = ([BrokerID(3)], isReplaced)
        broker.run(seconds: 4)
        #expect(broker.fitness.wantsFence && broker.fitness.reasonToResign == nil)
        broker.run(seconds: 1)
        #expect(broker.fitness.wantsFence == isReplaced)
    }
}
