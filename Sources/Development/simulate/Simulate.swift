internal import ApusArguments
internal import ApusPrimitives
internal import ApusSimulation
internal import Glibc

/// The command line: a command, then its options.
@main
enum Simulate {
    static let usage = """
        usage: \(SeedOptions.usage)
               simulate fuzz [--seconds N] [--seed S] [--memory MIB] [TARGET…]
               simulate fuzz --list
               \(LogOptions.usage)
               \(BreakageCommand.usage)
               simulate races
               simulate history < FILE
        TARGET is a name from the list, or the part of one before a slash.
        """

    static func main() {
        HeldLocks.startChecking()
        let words = Array(CommandLine.arguments.dropFirst())
        let succeeded =
            switch words.first {
            case "fuzz": fuzz(Array(words.dropFirst()))
            case "log": log(Array(words.dropFirst()))
            case "breakages": breakages(Array(words.dropFirst()))
            case "races" where words.count == 1: listRaces()
            case "history" where words.count == 1: checkHistory()
            case let word? where word.hasPrefix("--"): seeds(words, of: .broker)
            case let word?:
                if let subject = SeedSubject(rawValue: word) {
                    seeds(Array(words.dropFirst()), of: subject)
                } else {
                    stop(usage)
                }
            default: stop(usage)
            }
        exit(succeeded ? 0 : 1)
    }

    private static func fuzz(_ arguments: [String]) -> Bool {
        if arguments == ["--list"] {
            for target in FuzzTarget.all { print("\(target.name)\t\(target.about)") }
            return true
        }
        do throws(UsageError) {
            let options = try FuzzOptions(arguments)
            return options.worker == nil
                ? FuzzSupervisor(options: options).run() : FuzzWorker(options: options).run()
        } catch {
            stop("\(error.reason)\n\(usage)")
        }
    }

    private static func seeds(_ arguments: [String], of subject: SeedSubject) -> Bool {
        do throws(UsageError) {
            let options = try SeedOptions(arguments, of: subject)
            return SeedCommand(options: options).run()
        } catch {
            stop("\(error.reason)\n\(usage)")
        }
    }

    /// Prints each race, the kind of seed that searches for it, and whether seeds find it or it is scripted.
    private static func listRaces() -> Bool {
        for race in Sabotage.allCases where race.isRace {
            let subject: SeedSubject =
                switch race {
                case .verificationLostInMove: .transactions
                case .releaseAfterReopening: .shares
                default: .cluster
                }
            print(race.rawValue, subject.rawValue, race.isScripted ? "scripted" : "found")
        }
        return true
    }

    /// Checks that the operations on standard input are linearizable.
    private static func checkHistory() -> Bool {
        do throws(Violation) {
            let history = try RegisterHistory(lines: AnyIterator { readLine() })
            try history.check()
            print("\(history.count) operations are linearizable")
            return true
        } catch {
            print(error)
            return false
        }
    }

    private static func log(_ arguments: [String]) -> Bool {
        do throws(UsageError) {
            return LogCommand(options: try LogOptions(arguments)).run()
        } catch {
            stop("\(error.reason)\n\(usage)")
        }
    }

    private static func breakages(_ arguments: [String]) -> Bool {
        do throws(UsageError) {
            return try BreakageCommand(arguments).run()
        } catch {
            stop("\(error.reason)\n\(usage)")
        }
    }

    private static func stop(_ text: String) -> Never {
        StandardErrorLog(minimum: .error).write(.error, text)
        exit(2)
    }
}
