import ApusLogEngine
import ApusPrimitives
import ApusSimulation
import ApusTestSupport
import Testing

@Suite("Power lost at every moment", .needsOptimiser)
struct ScheduleTests {
    @Test(
        "each moment of each schedule leaves a legal log with all that was acknowledged",
        arguments: LogSchedule.all.map(\.name))
    func everyCut(name: String) throws {
        let schedule = try #require(LogSchedule.all.first { $0.name == name })
        var failures: [String] = []
        for cut in try schedule.cuts() {
            do {
                try schedule.trial(cut, .one(of: cut.disk.unsynced, cut: cut.change))
            } catch {
                failures.append(error.description)
            }
        }
        let told = failures.prefix(3).joined(separator: "\n")
        #expect(failures.isEmpty, "\(failures.count): \(told)")
    }

    @Test(
        "a segment keeps whole indexes, whatever survives",
        arguments: ["retention-aborted", "missing-indexes"])
    func everySurvival(name: String) throws {
        let schedule = try #require(LogSchedule.all.first { $0.name == name })
        for cut in try schedule.cuts() {
            for survival in Survival.all(of: cut.disk.unsynced) {
                try schedule.trial(cut, survival)
            }
        }
    }

    @Test(
        "the power may fail while a start finishes the renames of a killed process",
        arguments: ["retention-aborted", "compaction"])
    func killAndPowerCut(name: String) throws {
        let schedule = try #require(LogSchedule.all.first { $0.name == name })
        var trials = 0
        for kill in try schedule.cuts().prefix(60) {
            guard let last = kill.disk.unsynced.last, last.kind == .entry else { continue }
            for cut in try schedule.cutsOfStart(afterKillAt: kill) {
                for change in cut.disk.unsynced where change.number <= last.number {
                    try schedule.trial(cut, .without(change.number))
                    trials += 1
                }
            }
        }
        #expect(trials > 0)
    }

    @Test("a start that is cut short while it empties a log leaves no report of a loss")
    func interruptedEmptying() throws {
        let schedule = try #require(LogSchedule.all.first { $0.name == "delete-records" })
        let kill = try #require(
            try schedule.cuts().last { $0.disk.unsynced.contains { $0.kind == .resize } })
        for cut in try schedule.cutsOfStart(afterKillAt: kill) {
            for survival in Survival.all(of: cut.disk.unsynced) {
                try schedule.trial(cut, survival)
            }
        }
    }

    /// A schedule's own check lets a log forget a producer whose batches were all deleted.
    @Test("a transaction stays open while the one snapshot that tells of it is replaced")
    func replacedSnapshot() throws {
        let schedule = try #require(LogSchedule.all.first { $0.name == "expired-producers" })
        var counts: Set<Int> = []
        for cut in try schedule.cuts() {
            for survival in [Survival.nothing, .names, .everything] {
                let scene = LogScene(
                    cut.disk.after(survival), ledger: cut.ledger, configuration: LogConfiguration())
                #expect(try scene.open() == .done)
                let producers = try #require(scene.directory?.logs.first).producerStates
                #expect(producers.first?.transactionStart == .zero)
                counts.insert(producers.count)
            }
        }
        #expect(counts == [71, 1])
    }

    @Test(
        "random lives of a log keep what they were promised",
        arguments: Array(1...40 as ClosedRange<UInt64>) + [
            8_509_857, 10_507_838, 10_510_810, 10_519_200, 11_002_937, 11_014_425,
            270_106_002_763, 270_106_004_691,
        ])
    func seeds(seed: UInt64) throws {
        var run = LogSeed(seed: seed)
        try run.run()
    }
}

@Suite("Disks that lie are found out", .needsOptimiser)
struct DefectTests {
    @Test(
        "a lie breaks a promise within a few seeds",
        arguments: [
            .fileSyncIsIgnored, .directorySyncIsIgnored, .readsLieAfterLoss,
        ] as [DiskDefects])
    func found(defect: DiskDefects) {
        let isFound = (1...200 as ClosedRange<UInt64>).contains { seed in
            var run = LogSeed(seed: seed, defects: defect)
            do {
                try run.run()
                return false
            } catch {
                return true
            }
        }
        #expect(isFound)
    }

    @Test("a rename in two steps loses a log's start")
    func renameInTwoSteps() throws {
        let schedule = try #require(LogSchedule.all.first { $0.name == "delete-records" })
        let isFound = try schedule.cuts(defects: .renameIsTwoSteps).contains { cut in
            guard let last = cut.disk.unsynced.last else { return false }
            do {
                try schedule.trial(cut, .without(last.number))
                return false
            } catch {
                return true
            }
        }
        #expect(isFound)
    }
}
