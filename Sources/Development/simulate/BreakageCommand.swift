internal import ApusArguments
internal import ApusSimulation
internal import Glibc

/// `simulate breakages`: runs the enumeration of broken nodes, or a part of it.
struct BreakageCommand {
    static let usage =
        "simulate breakages [--only TEXT]... [--every N [--from K]] [--list] [--trace]"

    /// A case's name must contain all of them.
    private var texts: [String] = []
    private var (step, first) = (1, 0)
    private var (lists, traces) = (false, false)

    init(_ arguments: [String]) throws(UsageError) {
        var reader = ArgumentReader(arguments)
        while let argument = reader.next() {
            switch argument {
            case .option("--only"): texts.append(reader.value() ?? "")
            case .option("--every"): step = max(try reader.number(), 1)
            case .option("--from"): first = max(try reader.number(), 0)
            case .option("--list"): lists = true
            case .option("--trace"): traces = true
            default: throw reader.unknown
            }
        }
    }

    func run() -> Bool {
        let cases: [BreakageCase]
        do throws(Violation) {
            cases = try BreakageCase.all(containing: texts)
        } catch {
            print("the cases cannot be listed: \(error)")
            return false
        }
        let chosen = stride(from: first, to: cases.count, by: step).map { cases[$0] }
        if lists {
            for one in chosen { print(one) }
            return true
        }
        let failures = chosen.count { !passes($0) }
        print("\(chosen.count) cases, \(failures) failed")
        return failures == 0 && !chosen.isEmpty
    }

    private func passes(_ one: BreakageCase) -> Bool {
        do throws(Violation) {
            let trace: @Sendable (String) -> Void = { print($0) }
            try one.run(trace: traces ? trace : nil)
            return true
        } catch {
            print("simulate breakages --only '\(one)'\n    \(error)")
            // A null stream stands for all streams.
            fflush(nil)
            return false
        }
    }
}
