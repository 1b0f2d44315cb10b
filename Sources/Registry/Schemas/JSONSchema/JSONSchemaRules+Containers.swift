internal import ApusPrimitives

/// What a node and the subschemas for the same value declare together. `unevaluated…` passes over that.
struct JSONFamily {
    var names: Set<ExactString> = []
    var patterns: Set<ExactString> = []
    var prefixCount = 0
    var coversAllNames = false
    var coversAllItems = false
}

/// Objects and arrays. Both are compared slot by slot, so that open, partly open and closed ones need no
/// rules of their own: the writer's values in a slot must fit what the reader asks there.
extension JSONSchemaRules {
    private enum Slot {
        case name(String)
        /// The undeclared names that match a pattern.
        case pattern(String)
        case otherNames
        case position(Int)
        case otherPositions

        var step: String {
            switch self {
            case .name(let text), .pattern(let text): text
            case .position(let index): String(index)
            case .otherNames, .otherPositions: "*"
            }
        }
    }

    mutating func addObjectGrounds(
        for claim: JSONClaim, _ node: JSONSchemaNode, to grounds: inout JSONGrounds
    )
        throws(SchemaError)
    {
        try addRequirements(for: claim, node, to: &grounds)
        var (names, patterns) = (node.properties.names, node.patternProperties.names)
        if node.coversOtherNames {
            for member in claim.writer.members {
                let written = writing(claim).nodes[member]
                names += written.properties.names
                patterns += written.patternProperties.names
                guard written.unevaluatedProperties != nil else { continue }
                let family = try family(of: member, isReaders: claim.isReversed)
                names += family.names.sortedTexts
                patterns += family.patterns.sortedTexts
            }
        }
        func unique(_ texts: [String]) -> [String] {
            var seen: Set<ExactString> = []
            return texts.filter { seen.insert($0).inserted }
        }
        for slot in unique(names).map(Slot.name) + unique(patterns).map(Slot.pattern) + [
            .otherNames
        ] {
            try compare(slot, of: claim, into: &grounds)
        }
        if let wanted = node.propertyNames {
            let given = members(claim).compactMap(\.propertyNames)
            let written = try values(
                of: given, in: writing(claim), within: JSONValueSet(kinds: .string))
            let finding = stricter("PROPERTY_NAMES_NARROWED", "a 'propertyNames'")
            grounds.claims.append(
                .init(claim: claim.asking(wanted, toAccept: written), finding: finding))
        }
    }

    mutating func addArrayGrounds(
        for claim: JSONClaim, _ node: JSONSchemaNode, to grounds: inout JSONGrounds
    )
        throws(SchemaError)
    {
        if node.hasUniqueItems, !members(claim).contains(where: \.hasUniqueItems) {
            grounds.findings.append(stricter("UNIQUE_ITEMS_ADDED", "uniqueItems"))
        }
        var count = node.prefixItems.count
        if node.items != nil || node.unevaluatedItems != nil {
            for member in claim.writer.members {
                let written = writing(claim).nodes[member]
                count = max(count, written.prefixItems.count)
                guard written.unevaluatedItems != nil else { continue }
                count = max(count, try family(of: member, isReaders: claim.isReversed).prefixCount)
            }
        }
        for slot in (0..<count).map(Slot.position) + [.otherPositions] {
            try compare(slot, of: claim, into: &grounds)
        }
    }

    // MARK: Required properties

    private mutating func addRequirements(
        for claim: JSONClaim, _ node: JSONSchemaNode, to grounds: inout JSONGrounds
    )
        throws(SchemaError)
    {
        if node.required.isEmpty, node.dependentRequired.isEmpty, node.dependentSchemas.isEmpty {
            return
        }
        let members = members(claim)
        let present = members.flatMap(\.required).exactSet
        try budget.spend(present.count + node.required.count)
        for name in node.required where !present.contains(name) {
            let graph = reading(claim)
            let declared = try values(of: node.properties[name].map { [$0] } ?? [], in: graph)
            if declared.members.contains(where: { graph.nodes[$0].hasDefault }) { continue }
            grounds.findings.append(
                JSONFinding(
                    rule: "REQUIRED_ATTRIBUTE_ADDED",
                    message:
                        "\(options.reader) requires this property without a default, and \(options.writer) may leave it out",
                    remedy: options.readerIsNew
                        ? "make it optional, or give it a default" : "keep it required", step: name)
            )
        }
        for (name, needed) in node.dependentRequired.all
        where try !written(in: .name(name), by: claim).values.isEmpty {
            let given = members.flatMap { $0.dependentRequired[name] ?? [] }.exactSet
            try budget.spend(needed.count + given.count)
            guard
                let missing = needed.first(where: { !given.contains($0) && !present.contains($0) })
            else { continue }
            let keyword = "the rule that '\(name.abridged)' needs '\(missing.abridged)'"
            grounds.findings.append(stricter("DEPENDENCY_ARRAY_EXTENDED", keyword))
        }
        for (name, wanted) in node.dependentSchemas.all
        where try !written(in: .name(name), by: claim).values.isEmpty {
            let given = try values(
                of: members.compactMap { $0.dependentSchemas[name] }, in: writing(claim),
                within: claim.writer)
            grounds.claims.append(.init(claim: claim.asking(wanted, toAccept: given)))
        }
    }

    // MARK: Slots

    private mutating func compare(
        _ slot: Slot, of claim: JSONClaim, into grounds: inout JSONGrounds
    ) throws(SchemaError) {
        let read = try demands(on: slot, of: claim.reader, isReaders: !claim.isReversed)
        if read.nodes.allSatisfy({ $0 == JSONSchemaGraph.anything }) { return }
        let (given, isDeclared) = try written(in: slot, by: claim)
        if given.isEmpty { return }
        let graph = writing(claim)
        let isOpen = !isDeclared && given.members.allSatisfy { graph.nodes[$0].isUnconstrained }
        let isClosed = !read.isDeclared && read.nodes == [JSONSchemaGraph.nothing]
        let finding = isClosed ? closed(slot) : isOpen ? open(slot) : nil
        // A slot may only seem open because the writer's alternatives declare it.
        if finding != nil, options.isLenient, claim.writer.choices.isEmpty { return }
        for node in read.nodes {
            grounds.claims.append(
                .init(claim: claim.asking(node, toAccept: given), step: slot.step, finding: finding)
            )
        }
    }

    /// What the writer may put in a slot, and whether it names the slot.
    private mutating func written(in slot: Slot, by claim: JSONClaim) throws(SchemaError)
        -> (values: JSONValueSet, isDeclared: Bool)
    {
        var (nodes, isDeclared): ([Int], Bool) = ([], false)
        for member in claim.writer.members {
            let found = try demands(on: slot, of: member, isReaders: claim.isReversed)
            nodes += found.nodes
            isDeclared = isDeclared || found.isDeclared
        }
        return (try values(of: nodes, in: writing(claim)), isDeclared)
    }

    /// The subschemas that one node applies to a slot, and whether it names the slot.
    private mutating func demands(on slot: Slot, of index: Int, isReaders: Bool) throws(SchemaError)
        -> (nodes: [Int], isDeclared: Bool)
    {
        try budget.spend(1 + slot.step.utf8.count / 64)
        let graph = isReaders ? reader : writer
        let node = graph.nodes[index]
        var declared: [Int] = []
        var (rest, unevaluated) = (node.additionalProperties, node.unevaluatedProperties)
        switch slot {
        case .name(let name):
            declared = node.properties[name].map { [$0] } ?? []
            for (pattern, inner) in node.patternProperties.all
            where try matches(pattern, name, in: graph) {
                declared.append(inner)
            }
        case .pattern(let pattern): declared = node.patternProperties[pattern].map { [$0] } ?? []
        case .otherNames: break
        case .position(let position):
            declared = Array(node.prefixItems.dropFirst(position).prefix(1))
            fallthrough
        case .otherPositions: (rest, unevaluated) = (node.items, node.unevaluatedItems)
        }
        if !declared.isEmpty { return (declared, true) }
        if let rest { return ([rest], false) }
        guard let unevaluated else { return ([], false) }
        let isCovered = try covers(try family(of: index, isReaders: isReaders), slot, in: graph)
        return (isCovered ? [] : [unevaluated], isCovered)
    }

    private mutating func covers(_ family: JSONFamily, _ slot: Slot, in graph: JSONSchemaGraph)
        throws(SchemaError) -> Bool
    {
        switch slot {
        case .name(let name):
            try budget.spend(family.patterns.count)
            for pattern in family.patterns.sortedTexts where try matches(pattern, name, in: graph) {
                return true
            }
            return family.coversAllNames || family.names.contains(name)
        case .pattern(let pattern):
            return family.coversAllNames || family.patterns.contains(pattern)
        case .otherNames: return family.coversAllNames
        case .position(let position): return family.coversAllItems || position < family.prefixCount
        case .otherPositions: return family.coversAllItems
        }
    }

    /// A pattern that cannot be run matches nothing, for the reader and the writer alike.
    private mutating func matches(_ pattern: String, _ name: String, in graph: JSONSchemaGraph)
        throws(SchemaError) -> Bool
    {
        do {
            return try graph.patterns.occurs(pattern, in: name, &budget)
        } catch {
            guard error.kind == .invalidSchema else { throw error }
            return false
        }
    }

    mutating func family(of index: Int, isReaders: Bool) throws(SchemaError) -> JSONFamily {
        if let known = families[isReaders ? 0 : 1][index] { return known }
        let graph = isReaders ? reader : writer
        var family = JSONFamily()
        var (pending, seen) = ([index], Set<Int>())
        while let next = pending.popLast() {
            try budget.spend()
            guard seen.insert(next).inserted else { continue }
            let node = graph.nodes[next]
            try budget.spend(
                node.weight + node.properties.all.count + node.patternProperties.all.count)
            family.names.formUnion(node.properties.names.exactSet)
            family.patterns.formUnion(node.patternProperties.names.exactSet)
            family.prefixCount = max(family.prefixCount, node.prefixItems.count)
            let isInner = next != index
            if node.additionalProperties != nil || isInner && node.unevaluatedProperties != nil {
                family.coversAllNames = true
            }
            if node.items != nil || node.contains?.evaluates == true
                || isInner && node.unevaluatedItems != nil
            {
                family.coversAllItems = true
            }
            pending += node.conjuncts
            pending += node.choices.flatMap(\.branches)
            pending += node.dependentSchemas.all.map(\.value)
            if let condition = node.condition {
                pending += [condition.test, condition.then, condition.otherwise]
            }
        }
        families[isReaders ? 0 : 1][index] = family
        return family
    }

    // MARK: Open and closed

    private static let lenience = "set compatibilityPolicy=LENIENT for the subject"

    /// The reader forbids a slot that the writer may fill. nil if the plain finding says enough.
    private func closed(_ slot: Slot) -> JSONFinding? {
        let (rule, what): (String, String)
        switch slot {
        case .name, .pattern:
            (rule, what) = ("PROPERTY_REMOVED_FROM_CLOSED_CONTENT_MODEL", "this property")
        case .otherNames: (rule, what) = ("ADDITIONAL_PROPERTIES_REMOVED", "undeclared properties")
        case .position:
            return JSONFinding(
                rule: "ITEM_REMOVED_FROM_CLOSED_CONTENT_MODEL",
                message: "\(options.writer) allows this item, and \(options.reader) forbids it",
                remedy: "\(options.readerIsNew ? "keep" : "do not add") it, or \(Self.lenience)")
        case .otherPositions: return nil
        }
        return JSONFinding(
            rule: rule,
            message:
                "\(options.writer) allows \(what), and \(options.reader) has additionalProperties: false",
            remedy:
                "\(options.readerIsNew ? "go on allowing" : "do not allow") \(what), or \(Self.lenience)"
        )
    }

    /// The reader constrains a slot in which the writer may put anything.
    private func open(_ slot: Slot) -> JSONFinding? {
        let undo = options.readerIsNew ? "" : "keep it, or "
        switch slot {
        case .name, .pattern:
            let closing =
                options.readerIsNew
                ? ", or begin a subject with additionalProperties: false, which lets objects gain properties"
                : ""
            return JSONFinding(
                rule: "PROPERTY_ADDED_TO_OPEN_CONTENT_MODEL",
                message:
                    "only \(options.reader) declares this property, and \(options.writer) allows any value for it because it lacks additionalProperties: false",
                remedy: undo + Self.lenience + closing)
        case .otherNames:
            return JSONFinding(
                rule: "ADDITIONAL_PROPERTIES_NARROWED",
                message:
                    "\(options.writer) allows any value for undeclared properties, and \(options.reader) does not",
                remedy: "keep additionalProperties as it was, or \(Self.lenience)")
        case .position:
            return JSONFinding(
                rule: "ITEM_ADDED_TO_OPEN_CONTENT_MODEL",
                message:
                    "only \(options.reader) declares this item, and \(options.writer) allows any value for it",
                remedy: undo + Self.lenience)
        case .otherPositions: return nil
        }
    }
}
