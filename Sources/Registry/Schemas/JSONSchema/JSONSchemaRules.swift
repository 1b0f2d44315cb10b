internal import ApusJSONText
internal import ApusPrimitives

/// Says what each `JSONClaim` rests on.
///
/// The rules err on the side of refusing, with these exceptions, which users of other registries rely on:
/// - A writer without `type` writes only what its keywords are about.
/// - Different patterns of properties match different names.
/// - The alternatives of a reader's `oneOf` do not overlap.
/// - A reader supplies the default of a property that it requires.
struct JSONSchemaRules {
    let reader: JSONSchemaGraph
    let writer: JSONSchemaGraph
    let options: CompatibilityOptions
    var budget: SchemaBudget
    /// By node, for the reader's graph and for the writer's.
    var families: [[Int: JSONFamily]] = [[:], [:]]

    func reading(_ claim: JSONClaim) -> JSONSchemaGraph { claim.isReversed ? writer : reader }
    func writing(_ claim: JSONClaim) -> JSONSchemaGraph { claim.isReversed ? reader : writer }

    func members(_ claim: JSONClaim) -> [JSONSchemaNode] {
        let graph = writing(claim)
        return claim.writer.members.map { graph.nodes[$0] }
    }

    mutating func rootClaim() throws(SchemaError) -> JSONClaim {
        JSONClaim(
            part: .whole, reader: reader.root, writer: try values(of: [writer.root], in: writer))
    }

    /// The values of `outer` that also fit `nodes`. Only the choices that `nodes` bring stay open.
    mutating func values(
        of nodes: [Int], in graph: JSONSchemaGraph, within outer: JSONValueSet = JSONValueSet()
    )
        throws(SchemaError) -> JSONValueSet
    {
        var set = JSONValueSet(kinds: outer.kinds)
        var (pending, found) = (nodes, Set<Int>())
        while let next = pending.popLast() {
            try budget.spend()
            guard next != JSONSchemaGraph.anything, found.insert(next).inserted else { continue }
            let node = graph.nodes[next]
            if let kinds = node.kinds { set.kinds = kinds.intersection(set.kinds ?? .all) }
            set.choices += node.choices.indices.map { JSONValueSet.Choice(node: next, index: $0) }
            pending += node.conjuncts
        }
        try budget.spend(outer.members.count / 4)
        set.members = found.union(outer.members).sorted()
        return set
    }

    mutating func grounds(for claim: JSONClaim) throws(SchemaError) -> JSONGrounds {
        if claim.writer.isEmpty || claim.reader == JSONSchemaGraph.anything { return JSONGrounds() }
        try budget.spend(
            members(claim).reduce(reading(claim).nodes[claim.reader].weight) { $0 + 1 + $1.weight })
        if let choice = claim.cases { return try grounds(for: claim, inEachBranchOf: choice) }
        if let grounds = try groundsByValue(for: claim) { return grounds }
        let node = reading(claim).nodes[claim.reader]
        switch claim.part {
        case .whole:
            var parts = node.choices.indices.map(JSONClaim.Part.choice)
            if node.not != nil { parts.append(.not) }
            if node.contains != nil, claim.writer.allows(.array) { parts.append(.contains) }
            if node.condition != nil { parts.append(.condition) }
            let others =
                node.conjuncts.map { claim.asking($0, toAccept: claim.writer) }
                + parts.map(claim.with)
            try budget.spend(others.count)
            let hasCases = !claim.writer.choices.isEmpty
            var grounds =
                hasCases
                ? JSONGrounds(all: [claim.with(.ownOrCases)]) : try ownGrounds(for: claim, node)
            grounds.claims += others.map { JSONGrounds.Part(claim: $0) }
            return grounds
        case .own: return try ownGrounds(for: claim, node)
        case .ownOrCases: return JSONGrounds(oneOf: [claim.with(.own)] + cases(of: claim))
        case .choice(let index):
            return try grounds(for: claim, choosingFrom: node.choices[index].branches)
        case .not: return try groundsOfNegation(for: claim, node)
        case .contains, .containsLike: return try groundsOfContainment(for: claim, node)
        case .condition, .conditionLike, .bothOutcomes:
            return try groundsOfCondition(for: claim, node)
        }
    }

    // MARK: The writer's alternatives

    /// The claim once for each choice of the writer, to be made for all of its branches.
    private func cases(of claim: JSONClaim) -> [JSONClaim] {
        claim.writer.choices.map {
            var claim = claim
            claim.cases = $0
            return claim
        }
    }

    private mutating func grounds(for claim: JSONClaim, inEachBranchOf choice: JSONValueSet.Choice)
        throws(SchemaError) -> JSONGrounds
    {
        var claims: [JSONClaim] = []
        for branch in writing(claim).nodes[choice.node].choices[choice.index].branches {
            var narrower = claim.with(claim.part)
            narrower.writer = try values(of: [branch], in: writing(claim), within: claim.writer)
            narrower.writer.choices.removeAll { $0 == choice }
            claims.append(narrower)
        }
        return JSONGrounds(all: claims)
    }

    /// If the writer has a list of values, the reader is simply asked about each. nil otherwise.
    private mutating func groundsByValue(for claim: JSONClaim) throws(SchemaError) -> JSONGrounds? {
        var listed = members(claim).lazy.compactMap(\.values).first?.all.map(\.value)
        if listed == nil, !claim.writer.allows(JSONKinds.all.subtracting([.null, .boolean])) {
            listed = [.null, .bool(true), .bool(false)]
        }
        guard let listed else { return nil }
        var grounds = JSONGrounds()
        do {
            for value in listed
            where claim.writer.allows(value.kinds) && grounds.findings.count < 10 {
                guard
                    let failure = try JSONSchemaValidator.failure(
                        of: value, against: claim.reader, in: reading(claim), &budget),
                    try isWritten(value, by: claim)
                else { continue }
                let shown = value.compact.abridged
                grounds.findings.append(
                    JSONFinding(
                        rule: "ENUM_ARRAY_NARROWED",
                        message:
                            "\(options.writer) allows \(shown), and \(options.reader) does not (\(failure.error))",
                        remedy: options.readerIsNew
                            ? "go on allowing \(shown)" : "do not allow \(shown)"))
            }
        } catch {
            // A pattern that cannot be run may still be compared as text.
            guard error.kind == .invalidSchema else { throw error }
            return nil
        }
        return grounds
    }

    private mutating func isWritten(_ value: JSONValue, by claim: JSONClaim) throws(SchemaError)
        -> Bool
    {
        for member in claim.writer.members
        where try JSONSchemaValidator.failure(
            of: value, against: member, in: writing(claim), &budget) != nil
        {
            return false
        }
        return true
    }

    // MARK: The reader's alternatives

    var noAlternative: JSONFinding {
        JSONFinding(
            rule: "SUM_TYPE_NARROWED",
            message:
                "no alternative of \(options.reader) accepts all that one of \(options.writer) allows",
            remedy: options.readerIsNew
                ? "keep each alternative, and only widen it" : "add no alternative, and widen none")
    }

    private mutating func grounds(for claim: JSONClaim, choosingFrom branches: [Int])
        throws(SchemaError) -> JSONGrounds
    {
        try budget.spend(branches.count)
        let types = claim.writer.kinds?.types ?? []
        if types.count > 1 {
            return JSONGrounds(
                all: types.map {
                    var narrower = claim
                    narrower.writer.kinds = $0.value
                    return narrower
                })
        }
        // The branch with the same name or position is the likeliest, so it is tried first.
        let (graph, labels) = (reading(claim), members(claim).map(\.label).exactSet)
        func isNamesake(_ branch: Int) -> Bool {
            labels.contains(graph.nodes[graph.nodes[branch].allOf.last ?? branch].label)
        }
        var candidates = branches.filter(isNamesake) + branches.filter { !isNamesake($0) }
        if options.isLenient {
            // Leniently, any object accepts any other that shares no property with it. So each of
            // the writer's alternatives is compared only with those that are like it.
            if !claim.writer.choices.isEmpty { return JSONGrounds(oneOf: cases(of: claim)) }
            let overlaps = try overlaps(of: candidates, with: claim)
            let most = overlaps.map(\.shared).max()
            candidates = zip(candidates, overlaps).filter {
                $1.shared == most || $1.shared == $1.declared
            }.map(\.0)
        }
        return JSONGrounds(
            oneOf: cases(of: claim) + candidates.map { claim.asking($0, toAccept: claim.writer) })
    }

    /// How many properties each branch declares, and how many of those the writer does too.
    private mutating func overlaps(of branches: [Int], with claim: JSONClaim) throws(SchemaError)
        -> [(declared: Int, shared: Int)]
    {
        let written = members(claim).flatMap(\.properties.names).exactSet
        try budget.spend(written.count / 4)
        var found: [(declared: Int, shared: Int)] = []
        for branch in branches {
            let names = try family(of: branch, isReaders: !claim.isReversed).names
            try budget.spend(names.reduce(8) { $0 + 1 + $1.text.utf8.count / 32 } / 8)
            found.append((names.count, names.count { written.contains($0) }))
        }
        return found
    }

    /// Of alternatives that have all failed, the one whose failure says the most. nil if none stands out.
    mutating func closest(of parts: [JSONGrounds.Part], for claim: JSONClaim) throws(SchemaError)
        -> JSONGrounds.Part?
    {
        if claim.part == .ownOrCases { return parts.last }
        guard case .choice = claim.part else { return nil }
        if let first = parts.first, first.claim.cases != nil { return first }
        var alike: [JSONGrounds.Part] = []
        for part in parts
        where try claim.writer.allows(
            values(of: [part.claim.reader], in: reading(claim)).kinds ?? .all)
        {
            alike.append(part)
        }
        let shared = try overlaps(of: alike.map(\.claim.reader), with: claim).map(\.shared)
        let most = shared.max()
        let best = zip(alike, shared).filter { $1 == most }
        return best.count == 1 ? best[0].0 : nil
    }

    // MARK: not, contains and if

    /// A keyword that only the reader has, or has more strictly.
    func stricter(_ rule: String, _ keyword: String, than written: String? = nil) -> JSONFinding {
        let other = written.map { "only \($0)" } ?? "nothing that implies it"
        return JSONFinding(
            rule: rule,
            message: "\(options.reader) has \(keyword), and \(options.writer) has \(other)",
            remedy: options.readerIsNew ? "remove or loosen it" : "keep it")
    }

    private mutating func groundsOfNegation(for claim: JSONClaim, _ node: JSONSchemaNode)
        throws(SchemaError) -> JSONGrounds
    {
        let excluded = try values(of: node.not.map { [$0] } ?? [], in: reading(claim))
        guard claim.writer.allows(excluded.kinds ?? .all) else { return JSONGrounds() }
        let claims = members(claim).compactMap(\.not).map {
            claim.asking($0, toAccept: excluded, reversing: true)
        }
        return JSONGrounds(
            oneOf: claims + cases(of: claim), otherwise: stricter("NOT_TYPE_EXTENDED", "a 'not'"))
    }

    private mutating func groundsOfContainment(for claim: JSONClaim, _ node: JSONSchemaNode)
        throws(SchemaError) -> JSONGrounds
    {
        guard let wanted = node.contains, wanted.minimum > .zero || wanted.maximum != nil else {
            return JSONGrounds()
        }
        let graph = writing(claim)
        guard case .containsLike(let member) = claim.part, let given = graph.nodes[member].contains
        else {
            let alike = claim.writer.members.filter { member in
                guard let given = graph.nodes[member].contains, given.minimum >= wanted.minimum
                else { return false }
                return wanted.maximum.map { limit in given.maximum.map { $0 <= limit } == true }
                    ?? true
            }
            let claims = alike.map { claim.with(.containsLike($0)) } + cases(of: claim)
            return JSONGrounds(
                oneOf: claims, otherwise: stricter("CONTAINS_NARROWED", "a 'contains'"))
        }
        let both = try equivalence(of: wanted.node, and: given.node, in: claim)
        return JSONGrounds(all: wanted.maximum == nil ? [both[0]] : both)
    }

    private mutating func groundsOfCondition(for claim: JSONClaim, _ node: JSONSchemaNode)
        throws(SchemaError) -> JSONGrounds
    {
        guard let wanted = node.condition else { return JSONGrounds() }
        let graph = writing(claim)
        if claim.part == .bothOutcomes {
            return JSONGrounds(
                all: [wanted.then, wanted.otherwise].map {
                    claim.asking($0, toAccept: claim.writer)
                })
        }
        guard case .conditionLike(let member) = claim.part,
            let given = graph.nodes[member].condition
        else {
            let alike = claim.writer.members.filter { graph.nodes[$0].condition != nil }
            let sorted =
                alike.filter { graph.nodes[$0].label == node.label }
                + alike.filter { graph.nodes[$0].label != node.label }
            let claims =
                sorted.map { claim.with(.conditionLike($0)) } + [claim.with(.bothOutcomes)]
                + cases(of: claim)
            return JSONGrounds(
                oneOf: claims,
                otherwise: stricter("CONDITION_CHANGED", "an 'if' with its 'then' and 'else'"))
        }
        var claims = try equivalence(of: wanted.test, and: given.test, in: claim)
        for (read, written) in [(wanted.then, given.then), (wanted.otherwise, given.otherwise)] {
            claims.append(
                claim.asking(
                    read, toAccept: try values(of: [written], in: graph, within: claim.writer)))
        }
        return JSONGrounds(all: claims)
    }

    /// That the reader's node accepts the writer's, and the reverse.
    private mutating func equivalence(of read: Int, and written: Int, in claim: JSONClaim)
        throws(SchemaError) -> [JSONClaim]
    {
        [
            claim.asking(read, toAccept: try values(of: [written], in: writing(claim))),
            claim.asking(
                written, toAccept: try values(of: [read], in: reading(claim)), reversing: true),
        ]
    }

    // MARK: Types and bounds

    private mutating func ownGrounds(for claim: JSONClaim, _ node: JSONSchemaNode)
        throws(SchemaError) -> JSONGrounds
    {
        let (written, members) = (claim.writer, members(claim))
        var grounds = JSONGrounds()
        let implied = JSONKinds(members.map(\.impliedKinds))
        let kinds = written.kinds ?? (implied.isEmpty ? .all : implied)
        if let allowed = node.kinds, !allowed.isSuperset(of: kinds) {
            grounds.findings.append(
                JSONFinding(
                    rule: allowed.isDisjoint(with: kinds) ? "TYPE_CHANGED" : "TYPE_NARROWED",
                    message:
                        "\(options.writer) allows \(kinds), and \(options.reader) allows \(allowed)",
                    remedy: options.readerIsNew
                        ? "keep the type, or widen it" : "keep the type, or narrow it"))
            if allowed.isDisjoint(with: kinds) { return grounds }
        }
        if let allowed = node.values {
            let lists = members.compactMap(\.values)
            try budget.spend(lists.reduce(0) { $0 + $1.all.count })
            if !lists.contains(where: { $0.all.allSatisfy { allowed[$0.name] != nil } }) {
                grounds.findings.append(stricter("ENUM_ARRAY_NARROWED", "a list of values"))
            }
        }
        for bound in node.bounds where written.allows(bound.measure.kinds) {
            let given = members.flatMap(\.bounds).filter {
                $0.measure == bound.measure && $0.isUpper == bound.isUpper
            }
            let isVoid = bound.measure != .value && !bound.isUpper && bound.limit == .zero
            if isVoid || given.contains(where: bound.includes) { continue }
            let change = given.isEmpty ? "ADDED" : bound.isUpper ? "DECREASED" : "INCREASED"
            let name = bound.keyword.map { $0.isUppercase ? "_\($0)" : $0.uppercased() }.joined()
            grounds.findings.append(
                stricter("\(name)_\(change)", bound.description, than: given.first?.description))
        }
        if let divisor = node.multipleOf, written.allows(.number) {
            let given = members.compactMap(\.multipleOf)
            let whole = written.allows(.fraction) ? [] : [BigDecimal(1)]
            if !(given + whole).contains(where: { $0.isMultiple(of: divisor) }) {
                let rule = given.isEmpty ? "MULTIPLE_OF_ADDED" : "MULTIPLE_OF_CHANGED"
                grounds.findings.append(
                    stricter(
                        rule, "multipleOf \(divisor.shortText)",
                        than: given.first.map { "multipleOf \($0.shortText)" })
                )
            }
        }
        let patterns = members.compactMap(\.pattern)
        if let pattern = node.pattern, written.allows(.string), !patterns.contains(exactly: pattern)
        {
            let rule = patterns.isEmpty ? "PATTERN_ADDED" : "PATTERN_CHANGED"
            grounds.findings.append(
                stricter(
                    rule, "the pattern '\(pattern.abridged)'",
                    than: patterns.first.map { "'\($0.abridged)'" }))
        }
        if written.allows(.object) { try addObjectGrounds(for: claim, node, to: &grounds) }
        if written.allows(.array) { try addArrayGrounds(for: claim, node, to: &grounds) }
        return grounds
    }
}
