internal import ApusClient
internal import ApusPrimitives
internal import Testing

@testable internal import ApusAdministration

@Suite struct ResetArithmeticTests {
    private func reset(
        _ target: ResetTarget, committed: Int64? = 7, found: Int64? = nil
    ) -> OffsetReset {
        OffsetReset(
            TopicPartition(topic: "t", partition: PartitionIndex(0)), to: target,
            OffsetReset.Known(
                start: Offset(5), end: Offset(20), committed: committed.map { Offset($0) },
                found: found.map { Offset($0) }))
    }

    @Test(
        "a reset stays between the first record and the end",
        arguments: [
            (.earliest, 5), (.latest, 20), (.offset(6), 6), (.offset(4), 5), (.offset(21), 20),
            (.shift(3), 10), (.shift(-3), 5), (.shift(.min), 5), (.shift(.max), 20),
            (.time(Timestamp(1)), 20),
        ] as [(ResetTarget, Int64)])
    func bounds(target: ResetTarget, new: Int64) {
        #expect(reset(target).new == Offset(new))
    }

    @Test("a time is the first record from it on; nothing committed cannot be shifted")
    func special() {
        #expect(reset(.ago(1), found: 9).new == Offset(9))
        let shifted = reset(.shift(1), committed: nil)
        #expect(shifted.new == nil && shifted.note != nil)
        #expect(reset(.ago(1)).note == "no record after that time: the end")
    }

    @Test("a place that could not be looked up is no place after the end: the plan fails")
    func failedLookup() {
        let partitions = (0..<3).map {
            TopicPartition(topic: "t", partition: PartitionIndex($0))
        }
        func places(_ offset: Int64?) -> ResetPlan.Places {
            Dictionary(
                uniqueKeysWithValues: partitions.map { ($0, .success(offset.map { Offset($0) })) })
        }
        func plan(_ starts: ResetPlan.Places, _ found: ResetPlan.Places) -> ResetPlan {
            ResetPlan(
                partitions, to: .time(Timestamp(1)), committed: [:], starts: starts,
                ends: places(20), found: found)
        }
        var (starts, found) = (places(5), places(nil))
        let whole = plan(starts, found)
        #expect(whole.failures.isEmpty)
        #expect(whole.steps.map(\.new) == partitions.map { _ in Offset(20) })

        starts[partitions[0]] = .failure(.invalid("no leader"))
        found[partitions[1]] = .failure(.invalid("too slow"))
        let broken = plan(starts, found)
        #expect(broken.failures.map(\.description) == ["no leader", "too slow"])
        #expect(broken.steps.map(\.partition) == [partitions[2]])

        found[partitions[2]] = .failure(.invalid("too slow"))
        #expect(plan(starts, found).failures.count == 2)
    }

    @Test("partitions are named by numbers and ranges")
    func selection() {
        func numbers(_ text: String) -> [Int32]? {
            PartitionSelection(text)?.partitions?.map(\.rawValue).sorted()
        }
        #expect(numbers("t:0,2,5-7") == [0, 2, 5, 6, 7])
        #expect(PartitionSelection("t")?.partitions == nil)
        for text in ["", ":1", "t:", "t:-1", "t:3-1", "t:1,,2", "t:1-2-3", "t:0-9999999"] {
            #expect(PartitionSelection(text) == nil, "\(text)")
        }
    }
}
