import Testing

@Suite("A node's own clock does not pass for the cluster's")
struct ClusterTimeTests {
    /// The names of the product's files that have `text` in their code. An embedded store has one clock.
    private func files(with text: String) -> [String] {
        SourceTree.shipped.filter { file in
            !["LogCore", "Simulation", "simulate", "Benchmarks"].contains(file.module)
                && file.code.contains { contains(text, in: $0) }
        }.compactMap(\.components.last).sorted()
    }

    @Test("only the comparison of clocks confirms a time")
    func makers() {
        #expect(files(with: "ClusterTime(") == ["ClockReadings.swift", "ClusterTime.swift"])
        #expect(files(with: "soleClock") == ["ClusterTime.swift"])
    }

    @Test("a broker has one set of readings")
    func readings() { #expect(files(with: "KnownClocks()") == ["ClusterView.swift"]) }
}
