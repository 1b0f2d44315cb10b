import Foundation
import Testing

/// Which of the samples this run takes; nil for all items. `scripts/test` derives `APUS_SAMPLE` from
/// the commit, so that every item has its turn.
private let rotation: Int? = {
    let setting = ProcessInfo.processInfo.environment["APUS_SAMPLE"] ?? "0"
    if setting == "all" { return nil }
    guard let number = Int(setting), number >= 0 else {
        fatalError("APUS_SAMPLE is '\(setting)'; it takes 'all' or a number from 0 up")
    }
    return number
}()

/// All of `items` in an optimised build. Without optimisation each of them takes ten times as long,
/// so one in `interval` is taken.
func sampled<Items: Collection>(_ items: Items, oneIn interval: Int) -> [Items.Element] {
    #if DEBUG
    rotation.map { sample(items, oneIn: interval, rotation: $0) } ?? Array(items)
    #else
    Array(items)
    #endif
}

private func sample<Items: Collection>(
    _ items: Items, oneIn interval: Int, rotation: Int
) -> [Items.Element] {
    let first = rotation % max(min(interval, items.count), 1)
    return items.enumerated().filter { $0.offset % interval == first }.map(\.element)
}

@Suite("Samples of slow cases")
struct SampleTests {
    @Test("consecutive rotations take every item, and none takes nothing", arguments: [2, 7])
    func rotations(count: Int) {
        let samples = (10..<13).map { sample(0..<count, oneIn: 3, rotation: $0) }
        #expect(Set(samples.joined()) == Set(0..<count))
        #expect(samples.allSatisfy { !$0.isEmpty && $0.count <= (count + 2) / 3 })
    }
}
