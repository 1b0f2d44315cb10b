import ApusHealth
import ApusPrimitives
import ApusWireProtocol
import Testing

@Suite("What the health check says of the archive")
struct ArchiveHealthTests {
    @Test("a failing bucket is a problem once records are late, and a halt is reported once")
    func findings() {
        let (fails, lags) = (
            BrokerTrouble(.archiveFails, "no route", 5), BrokerTrouble(.archiveLags, "700", 990)
        )
        let cases: [([BrokerTrouble], [Finding.Severity], String)] = [
            ([fails], [.warning, .warning], "broker 1 is 5 s behind; no route"),
            (
                [lags], [.warning, .warning],
                "990 s behind, with 700 bytes waiting; apus archive status"
            ),
            (
                [fails, lags], [.problem, .problem],
                "990 s behind, with 700 bytes waiting; no route"
            ),
            ([BrokerTrouble(.archiveHalted, "f")], [.problem], "apus archive resume"),
            ([BrokerTrouble(.restoreUnfinished, "f")], [.problem], "apus archive restore"),
        ]
        for (troubles, severities, words) in cases {
            var facts = ClusterFacts()
            facts.troubles = [(BrokerID(1), troubles), (BrokerID(2), troubles)]
            let findings = facts.findings
            #expect(findings.map(\.severity) == severities)
            #expect(findings.first?.sentence.contains(words) == true, "\(findings)")
        }
    }
}
