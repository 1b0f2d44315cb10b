import ApusPrimitives
import Glibc
import Testing

@testable import ApusDaemon
@testable import ApusServer
@testable import apus

@Suite("What an operator is told about a broken quorum") struct RecoveryReportTests {
    /// Runs `--recover-quorum` on a single node that has stopped.
    private func report(after change: (_ data: String) -> Void = { _ in }) throws -> String {
        let fixture = try filled()
        var report = ""
        try fixture.restart { data in
            change(data)
            let command = DaemonCommandLine(
                .brokerd, files: PosixFileSystem(), hostName: "localhost")
            let parsed = command.parse(["--override", "log.dirs=\(data)", "--recover-quorum"])
            guard case .recover(let recovery) = parsed else { throw FixtureError("\(parsed)") }
            do { report = try recovery.run(World.posix(log: fixture.log)) } catch {
                report = "\(error)"
            }
        }
        return report
    }

    @Test("a single node has no recorded voters")
    func singleNode() throws {
        let report = try report()
        #expect(report.contains("voters: none recorded"), "\(report)")
    }

    @Test("root does not write among another user's files", .enabled(if: geteuid() == 0))
    func root() throws {
        // Safe: `chown` keeps no pointer.
        let report = try report { _ = unsafe chown("\($0)/meta.properties", 1234, 1234) }
        #expect(report.contains("belongs to user 1234"), "\(report)")
    }
}
