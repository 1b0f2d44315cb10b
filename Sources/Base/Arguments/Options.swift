/// A command line taken apart: switches, values, and the operands between them, in their order.
///
/// `--name value` and `--name=value` are the same; after `--` everything is an operand.
package struct Options: Sendable {
    package private(set) var operands: [String] = []
    private var switches: Set<String> = []
    private var values: [String: [String]] = [:]

    /// - Parameters:
    ///   - advice: what to add to the error for an option that people try, and that is left out on purpose.
    ///   - endsAtOperand: whether all after the first operand are operands, too: a command line of its own.
    package init(
        _ arguments: some Sequence<String>, known: [Option], advice: [String: String],
        endsAtOperand: Bool = false
    ) throws(UsageError) {
        var reader = ArgumentReader(arguments, syntax: .getopt)
        while let argument = reader.next() {
            switch argument {
            case .operand(let operand):
                operands.append(operand)
                if endsAtOperand { reader.endOptions() }
            case .option(let given):
                try take(Self.find(given, writtenAs: reader.word, among: known, advice), &reader)
            }
        }
    }

    private static func find(
        _ given: String, writtenAs argument: String, among known: [Option],
        _ advice: [String: String]
    ) throws(UsageError) -> Option {
        let word = String(argument.prefix { $0 != "=" })
        // Otherwise -topic would be read as -t opic.
        if known.contains(where: { $0.isCalled("-" + word) }) {
            throw UsageError(reason: "there is no option \(word); did you mean -\(word)?")
        }
        if let option = known.first(where: { $0.isCalled(given) }) { return option }
        let names = known.flatMap { [$0.name] + $0.synonyms }.filter { $0.hasPrefix("--") }
        throw UsageError(
            reason: "there is no option \(given)"
                + (advice[given] ?? given.suggestion(among: names)))
    }

    private mutating func take(_ option: Option, _ reader: inout ArgumentReader) throws(UsageError)
    {
        let name = option.name
        guard let valueName = option.value else {
            if reader.attached != nil {
                throw UsageError(reason: "\(name) takes no value; leave the value out")
            }
            switches.insert(name)
            return
        }
        guard let value = reader.value() else {
            throw UsageError(reason: "\(name) needs a value: \(valueName)")
        }
        if option.isOperand { return operands.append(value) }
        if values[name] != nil, !option.repeats {
            throw UsageError(reason: "\(name) is given twice; leave one out")
        }
        values[name, default: []].append(value)
    }

    package func has(_ name: String) -> Bool { switches.contains(name) || values[name] != nil }

    /// Throws if `name` is given together with one of `others`.
    package func refuse(_ name: String, with others: String...) throws(UsageError) {
        guard has(name), let other = others.first(where: has) else { return }
        throw UsageError(reason: "\(name) cannot be combined with \(other)")
    }

    package func text(_ name: String) -> String? { values[name]?.first }

    /// All values of an option that may be repeated, in their order.
    package func texts(_ name: String) -> [String] { values[name] ?? [] }

    /// The option's value through `parse`, which returns nil for what it does not understand.
    package func value<Value>(
        _ name: String, expecting what: String, _ parse: (String) -> Value?
    ) throws(UsageError) -> Value? {
        guard let text = text(name) else { return nil }
        guard let value = parse(text) else { throw UsageError(name, text, expecting: what) }
        return value
    }
}
