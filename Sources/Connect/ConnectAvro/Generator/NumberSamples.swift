internal import ApusConnectData
internal import ApusJSONText
internal import ApusPrimitives
internal import ApusSchemas

/// Draws the next value. It keeps the state of iterations.
typealias Sample<Value> = (inout Dice) throws -> Value

/// Numbers by the `range` or the `iteration` of one type's `arg.properties`.
struct NumberSamples {
    let properties: JSONMembers
    /// How many values an iteration has given already.
    let skipped: Int64

    /// - Parameters:
    ///   - limits: what the type holds.
    ///   - usual: what is drawn without any property.
    ///   - scale: the values are those of the properties, times ten to this power.
    func integers(
        within limits: ClosedRange<Int64>, usual: ClosedRange<Int64>? = nil, scale: Int = 0
    )
        throws -> Sample<Int64>
    {
        func number(_ name: String, of property: String) throws -> Int128? {
            try member(name, of: property).map { json in
                let digits = json.numberText.flatMap {
                    BigDecimal($0.utf8)?.rescaled(to: scale)
                }
                guard let number = digits.flatMap({ Int128($0.description.filter { $0 != "." }) }),
                    number.magnitude <= 1 << 63
                else { throw invalid("\(property).\(name) does not fit the type") }
                return number
            }
        }
        let lowest = Int128(limits.lowerBound)
        let end = Int128(limits.upperBound) + 1
        guard properties["iteration"] != nil else {
            var range = usual ?? limits
            if properties["range"] != nil {
                let minimum = max(try number("min", of: "range") ?? lowest, lowest)
                let maximum = min(try number("max", of: "range") ?? end, end)
                guard minimum < maximum else { throw invalid(Self.emptyRange) }
                range = Int64(minimum)...Int64(maximum - 1)
            }
            return { [range] in try $0.integer(in: range) }
        }
        let one = (0..<min(scale, 18)).reduce(1 as Int128) { power, _ in power * 10 }
        let cycle = try Cycle(between: lowest - 1, and: end, one: one) {
            try number($0, of: "iteration")
        }
        return counting { count in
            Int64(cycle.start + (cycle.lead + Int128(count) * cycle.step) % cycle.length)
        }
    }

    /// - Parameter limit: the largest number that the type holds.
    func fractions(upTo limit: Double) throws -> Sample<Double> {
        func number(_ name: String, of property: String) throws -> Double? {
            try member(name, of: property).map { json in
                guard let number = json.double, abs(number) <= limit else {
                    throw invalid("\(property).\(name) does not fit the type")
                }
                return number
            }
        }
        guard properties["iteration"] != nil else {
            let hasRange = properties["range"] != nil
            let minimum = try number("min", of: "range") ?? (hasRange ? -limit : 0)
            let maximum = try number("max", of: "range") ?? (hasRange ? limit : 1)
            guard minimum < maximum else { throw invalid(Self.emptyRange) }
            return { dice in
                let share = try dice.fraction()
                return minimum * (1 - share) + maximum * share
            }
        }
        let cycle = try Cycle(between: -limit, and: limit, one: 1) {
            try number($0, of: "iteration")
        }
        return counting { count in
            cycle.start
                + (cycle.lead + Double(count) * cycle.step).truncatingRemainder(
                    dividingBy: cycle.length)
        }
    }

    /// Calls `value` with the number of values before each.
    func counting<Value>(_ value: @escaping (Int64) -> Value) -> Sample<Value> {
        var count = skipped
        return { _ in
            defer { count = count == .max ? 0 : count + 1 }
            return value(count)
        }
    }

    func member(_ name: String, of property: String) throws -> JSONValue? {
        guard let json = properties[property] else { return nil }
        guard let members = json.members else { throw invalid("\(property) must be an object") }
        return members[name]
    }

    private static let emptyRange = "range.min must be below range.max, and both must fit the type"
}

/// An iteration. Its values go from `start` towards `restart`, which they do not reach, and then begin again.
private struct Cycle<Number: SignedNumeric & Comparable> {
    let start: Number
    let step: Number
    /// From the start to the restart. It has the sign of the step.
    let length: Number
    /// From the start to the first value.
    let lead: Number

    /// - Parameters:
    ///   - below: where it restarts on its way down, unless the properties say.
    ///   - above: the same on its way up.
    init(between below: Number, and above: Number, one: Number, _ read: (String) throws -> Number?)
        throws
    {
        guard let start = try read("start"), below < start, start < above else {
            throw invalid("iteration needs a start that fits the type")
        }
        let stated = try read("restart")
        self.start = start
        step = try read("step") ?? (stated ?? above < start ? -one : one)
        length = min(max(stated ?? (step < 0 ? below : above), below), above) - start
        lead = try (read("initial") ?? start) - start
        guard step > 0 ? 0 <= lead && lead < length : step < 0 && length < lead && lead <= 0 else {
            throw invalid(
                "iteration.step must lead from start towards restart, and initial must lie between them"
            )
        }
    }
}

/// A fault of a type's `arg.properties`.
func invalid(_ sentence: String) -> ConnectError {
    ConnectError(.settings, "in arg.properties, " + sentence)
}
