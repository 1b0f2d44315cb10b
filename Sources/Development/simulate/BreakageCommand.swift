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

    init(_ arguments: [String]) throws(InvalidOption) {
        var words = arguments[...]
        while let word = words.popFirst() {
            switch word {
            case "--only": texts.append(words.popFirst() ?? "")
            case "--every": step = max(try OptionValue.number(word, words.popFirst()), 1)
            case "--from": first = max(try OptionValue.number(word, words.popFirst()), 0)
            case "--list": lists = true
            case "--trace": traces = true
            default: throw InvalidOption(description: "unknown option '\(word)'")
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
