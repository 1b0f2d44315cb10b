import ApusPrimitives
import ApusRecordFormat
import Testing

@testable import ApusReplication
@testable import ApusRequests
@testable import ApusSettings

@Suite("What a loop does for a batch")
struct ValidationBudgetTests {
    @Test(
        "a batch is compressed at a high level only in the background",
        arguments: [(3, true), (9, true), (10, false), (22, false)])
    func highLevels(level: Int, isDoneOnLoop: Bool) throws {
        let topic = TopicConfiguration(
            overrides: ["compression.type": "zstd", "compression.zstd.level": "\(level)"],
            broker: try BrokerConfiguration())
        let validation = ProduceValidation(
            topic: .init(topic), version: 9, now: PosixClock().wall())
        for place in [ValidationBudget.Place.loop, .background] {
            var budget = ValidationBudget(place, contentLimit: 1 << 20, pool: DecompressionPool())
            let stored = try validation.check(batch(["a"]), &budget)
            #expect((stored != nil) == (place == .background || isDoneOnLoop))
        }
    }
}
