internal import ApusArguments
internal import ApusLogEngine
internal import ApusLogInspection
internal import ApusPrimitives
internal import LogCore

/// `apus log verify`: says what is wrong and where, and how bad it is with the exit code.
struct VerifyCommand {
    private let operands: [String]
    private let options: VerifyOptions
    private let usesJSON: Bool
    private let showsHelp: Bool
    private let shell: Shell

    init(_ arguments: ArraySlice<String>, _ shell: Shell) throws(UsageError) {
        let parsed = try Options(
            arguments, known: [Option("--json"), Option("--compacted"), Option("--help")])
        operands = parsed.operands
        var options = VerifyOptions()
        options.isCompacted = parsed.has("--compacted")
        self.options = options
        usesJSON = parsed.has("--json")
        showsHelp = parsed.has("--help")
        self.shell = shell
    }

    func run() throws(UsageError) -> ExitCode {
        if showsHelp {
            shell.output.write(LogCommand.verifyHelp + "\n" + LogCommand.commonHelp)
            return .success
        }
        var (targets, code) = try LogCommand.targets(operands, shell)
        let form = FindingForm(output: shell.output, usesJSON: usesJSON)
        var (isInUse, isDamaged) = (false, false)
        func report(_ findings: [Finding], omitted: Int) {
            // The files of a running broker always look as they would after a crash.
            for finding in findings where !isInUse || finding.severity != .unclean {
                form.write(finding)
                if finding.severity == .damaged { isDamaged = true }
                code = code.combined(with: finding.severity.exitCode)
            }
            if omitted > 0 { shell.errors.write("apus: \(omitted) more findings\n") }
        }
        var verifier = LogVerifier(files: shell.files, options: options, report: report)
        for target in targets {
            (isInUse, isDamaged) = (false, false)
            if case .root(let path, _) = target, shell.isLocked(path + "/.lock") {
                isInUse = true
                shell.errors.write(
                    line:
                        "apus: \(path) is in use, so only damage is reported; stop the broker to check all"
                )
            }
            do throws(FileError) {
                try verifier.verify(target)
                if case .root(let path, _) = target, !isInUse, !isDamaged,
                    try shell.files.attributes(path + "/meta.properties") == nil
                {
                    let missing = try MissingFiles.find(in: path, shell.files)
                    report(missing.map { Finding(.damaged, $0.file, $0.reason) }, omitted: 0)
                }
            } catch {
                shell.errors.write(line: "apus: \(error)")
                code = code.combined(with: .io)
            }
        }
        shell.errors.flush()
        if !usesJSON { form.write(verifier.counts, code) }
        return code
    }
}

extension Finding.Severity {
    fileprivate var exitCode: ExitCode {
        switch self {
        case .unclean: .unclean
        case .unchecked: .io
        case .damaged: .damaged
        }
    }
}

/// How findings look.
private struct FindingForm {
    let output: Output
    let usesJSON: Bool

    func write(_ finding: Finding) {
        guard usesJSON else { return output.write(line: "\(finding)") }
        var object = JSONObject(output)
        object.add("severity", "\(finding.severity)")
        object.add("file", finding.file)
        object.add("position", finding.position.map(Int64.init))
        object.add("offset", finding.offset?.rawValue)
        object.add("reason", finding.reason)
        object.end()
    }

    func write(_ counts: VerifiedCounts, _ code: ExitCode) {
        let verdict =
            switch code {
            case .success: "sound"
            case .unclean: "unclean: recovery is due, and will lose nothing that had been synced"
            case .damaged: "damaged"
            default: "some files could not be checked"
            }
        output.write(
            "\(verdict) (\(counts.logs) logs, \(counts.segments) segments, \(counts.batches) "
                + "batches, \(counts.records) records, \(counts.bytes) bytes)\n")
    }
}
