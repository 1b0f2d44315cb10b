import Testing

/// A seed replays only at the commit where it was found. After that, a test that pins it passes without reaching its
/// case. Small seeds are for tests that any seed would pass.
@Suite("What a seed has found becomes a scripted test")
struct PinnedSeedTests {
    /// Whether the line passes a literal of five digits or more as `seed:`.
    private static func pinsSeed(_ code: String) -> Bool {
        guard contains("seed:", in: code) else { return false }
        return code.split(separator: "seed: ", omittingEmptySubsequences: false).dropFirst()
            .contains { $0.prefix { $0.isNumber || $0 == "_" }.count(where: \.isNumber) >= 5 }
    }

    @Test("no test pins a large seed")
    func pins() {
        let found = SourceTree.tests.flatMap { file in
            file.code.indices.filter { Self.pinsSeed(file.code[$0]) }.map {
                file.at($0, "script the moment that this seed has found")
            }
        }
        #expect(found.isEmpty, "\n\(found.joined(separator: "\n"))")
    }

    @Test("the check finds what it looks for")
    func check() {
        #expect(Self.pinsSeed("try JobSeed(seed: 1_000_001).run()"))
        #expect(Self.pinsSeed("    seed: 12345, isInterleaved: true)"))
        #expect(!Self.pinsSeed("ClusterField(seed: 5, patience: 30_000)"))
        #expect(!Self.pinsSeed("init(seed: UInt64)"))
    }
}
