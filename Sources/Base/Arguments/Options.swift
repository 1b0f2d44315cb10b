internal import ApusPrimitives

/// Why a command line was not understood, in a sentence.
struct UsageError: Error, Equatable {
    let reason: String
}

/// An option that a command knows.
struct Option: Sendable {
    /// With its dashes.
    let name: String
    /// What stands after it, as the help calls it; nil for a switch.
    let value: String?
    /// Whether it may be given more than once.
    let repeats: Bool
    /// Other names, with their dashes.
    let synonyms: [String]
    /// Whether its value counts as an operand.
    private(set) var isOperand = false

    /// Kafka's tools and kcat name a topic or a group by an option.
    static let topicOperand = Option("--topic", "TOPIC", or: ["-t"]).asOperand
    static let groupOperand = Option("--group", "GROUP").asOperand

    private var asOperand: Option {
        var option = self
        option.isOperand = true
        return option
    }

    func isCalled(_ word: String) -> Bool { name == word || synonyms.contains(word) }

    /// The name in an argument, and the value if one is attached: `--max=1`, `-c1`.
    static func split(_ argument: String) -> (name: String, value: String?) {
        let name = argument.hasPrefix("--") ? argument.prefix { $0 != "=" } : argument.prefix(2)
        let rest = argument[name.endIndex...]
        if rest.isEmpty { return (argument, nil) }
        return (String(name), String(argument.hasPrefix("--") ? rest.dropFirst() : rest))
    }

    init(
        _ name: String, _ value: String? = nil, repeats: Bool = false, or synonyms: [String] = []
    ) {
        self.name = name
        self.value = value
        self.repeats = repeats
        self.synonyms = synonyms
    }
}

/// A command line taken apart: switches, values, and the operands between them, in their order.
///
/// `--name value` and `--name=value` are the same; after `--` everything is an operand.
struct Options {
    private(set) var operands: [String] = []
    private var switches: Set<String> = []
    private var values: [String: [String]] = [:]

    /// - Parameter endsAtOperand: whether all after the first operand are operands, too: a command line of
    ///   its own.
    init(
        _ arguments: some Sequence<String>, known: [Option], endsAtOperand: Bool = false
    ) throws(UsageError) {
        var rest = Array(arguments)[...]
        while let argument = rest.popFirst() {
            if argument == "--" {
                operands += rest
                return
            }
            guard argument.hasPrefix("-"), argument != "-" else {
                operands.append(argument)
                if !endsAtOperand { continue }
                operands += rest
                return
            }
            try take(argument, &rest, known)
        }
    }

    /// For options that people try, and that are left out on purpose.
    private static let advice = [
        "--zookeeper": "; name a broker with -b HOST:PORT",
        "--password": "; other users can read a command line, so put it in a file",
        "-X": "; put client settings in a file, and name it with --command-config",
    ]

    private mutating func take(
        _ argument: String, _ rest: inout ArraySlice<String>, _ known: [Option]
    ) throws(UsageError) {
        let word = String(argument.prefix { $0 != "=" })
        // Otherwise -topic would be read as -t opic.
        if known.contains(where: { $0.isCalled("-" + word) }) {
            throw UsageError(reason: "there is no option \(word); did you mean -\(word)?")
        }
        let (given, inline) = Option.split(argument)
        guard let option = known.first(where: { $0.isCalled(given) }) else {
            let names = known.flatMap { [$0.name] + $0.synonyms }.filter { $0.hasPrefix("--") }
            throw UsageError(
                reason: "there is no option \(given)"
                    + (Self.advice[given] ?? given.suggestion(among: names)))
        }
        let name = option.name
        guard let valueName = option.value else {
            if inline != nil {
                throw UsageError(reason: "\(name) takes no value; leave the value out")
            }
            switches.insert(name)
            return
        }
        guard let value = inline ?? rest.popFirst() else {
            throw UsageError(reason: "\(name) needs a value: \(valueName)")
        }
        if option.isOperand { return operands.append(value) }
        if values[name] != nil, !option.repeats {
            throw UsageError(reason: "\(name) is given twice; leave one out")
        }
        values[name, default: []].append(value)
    }

    func has(_ name: String) -> Bool { switches.contains(name) || values[name] != nil }

    /// Throws if `name` is given together with one of `others`.
    func refuse(_ name: String, with others: String...) throws(UsageError) {
        guard has(name), let other = others.first(where: has) else { return }
        throw UsageError(reason: "\(name) cannot be combined with \(other)")
    }

    func text(_ name: String) -> String? { values[name]?.first }

    /// All values of an option that may be repeated, in their order.
    func texts(_ name: String) -> [String] { values[name] ?? [] }

    /// The option's value through `parse`, which returns nil for what it does not understand.
    func value<Value>(
        _ name: String, expecting what: String, _ parse: (String) -> Value?
    ) throws(UsageError) -> Value? {
        guard let text = text(name) else { return nil }
        guard let value = parse(text) else {
            throw UsageError(reason: "\(name) \(text): \(what) expected")
        }
        return value
    }
}

extension String {
    /// "; did you mean …?" if one of `names` is nearly this word, else nothing.
    func suggestion(among names: [String]) -> String {
        NearestName.find(self, among: names).map { "; did you mean \($0)?" } ?? ""
    }
}
