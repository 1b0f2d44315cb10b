internal import ApusJSONText
internal import ApusPrimitives

/// Checks values against a schema. `format` and `content…` are annotations, and are not checked.
///
/// References make the depth of a check independent of the depth of the text, so it keeps its own stack.
struct JSONSchemaValidator {
    /// Why a value does not fit. Most are discarded, by `anyOf` or `if`, so the words come late.
    struct Failure {
        let reason: () -> String
        /// From the inside out.
        var path: [String] = []

        init(_ reason: @autoclosure @escaping () -> String) { self.reason = reason }

        var error: SchemaError {
            path.reduce(SchemaError(.invalidData, reason())) { $0.within($1) }
        }
    }

    /// A subschema to apply, and what its verdict means.
    private struct Check {
        enum Role {
            /// The same value must fit.
            case all
            /// The member or element at this position must fit.
            case part(Int)
            case name(Int)
            case contains(Int)
            /// A branch of the choice with this index.
            case branch(Int)
            case not, test
        }

        let role: Role
        let node: Int
    }

    /// One node applied to one value.
    private final class Frame {
        let node: JSONSchemaNode
        let value: JSONValue
        var checks: [Check] = []
        /// The check that is under way, or the next.
        var position = 0
        var failure: Failure?
        /// The positions of the members or elements that some keyword has seen.
        var evaluated: Set<Int> = []
        var matchingBranches = [0, 0]
        var deepestBranchFailure: [Failure?] = [nil, nil]
        var contained = 0
        var isAtUnevaluated = false

        init(_ node: JSONSchemaNode, _ value: JSONValue) { (self.node, self.value) = (node, value) }

        var count: Int { value.members?.count ?? value.elements?.count ?? 0 }

        func step(_ position: Int) -> String { value.members?[position].name ?? String(position) }

        func value(for role: Check.Role) -> JSONValue {
            switch role {
            case .part(let position), .contains(let position):
                value.members?[position].value ?? value.elements?[position] ?? .null
            case .name(let position): .string(step(position))
            case .all, .branch, .not, .test: value
            }
        }
    }

    private let graph: JSONSchemaGraph
    private var budget: SchemaBudget
    private var stack: [Frame] = []

    /// nil if the value fits.
    static func failure(
        of value: JSONValue, against node: Int, in graph: JSONSchemaGraph,
        _ budget: inout SchemaBudget
    )
        throws(SchemaError) -> Failure?
    {
        var validator = JSONSchemaValidator(graph: graph, budget: budget)
        defer { budget = validator.budget }
        return try validator.run(node, value)
    }

    private mutating func run(_ node: Int, _ value: JSONValue) throws(SchemaError) -> Failure? {
        try begin(node, value)
        while let frame = stack.last {
            if frame.failure == nil, frame.position < frame.checks.count {
                let check = frame.checks[frame.position]
                if isNeeded(check, in: frame) {
                    try begin(check.node, frame.value(for: check.role))
                } else {
                    frame.position += 1
                }
            } else if frame.failure == nil, !frame.isAtUnevaluated {
                frame.failure = countFailure(of: frame)
                frame.isAtUnevaluated = true
                planUnevaluated(frame)
            } else {
                stack.removeLast()
                guard let outer = stack.last else { return frame.failure }
                try receive(frame, in: outer)
            }
        }
        return nil
    }

    private func isNeeded(_ check: Check, in frame: Frame) -> Bool {
        guard case .branch(let choice) = check.role, !graph.hasUnevaluated else { return true }
        return frame.matchingBranches[choice] < (frame.node.choices[choice].isExclusive ? 2 : 1)
    }

    private mutating func begin(_ node: Int, _ value: JSONValue) throws(SchemaError) {
        try budget.spend(1 + graph.nodes[node].weight)
        guard stack.count < 20 * budget.limits.depth else {
            throw SchemaError(.invalidSchema, "the schema refers to itself without end")
        }
        let frame = Frame(graph.nodes[node], value)
        stack.append(frame)
        frame.failure = try ownFailure(of: value, frame.node)
        if frame.failure == nil { try plan(frame) }
    }

    // MARK: Keywords without subschemas

    private mutating func ownFailure(of value: JSONValue, _ node: JSONSchemaNode)
        throws(SchemaError) -> Failure?
    {
        try budget.spend((value.numberText ?? value.text ?? "").utf8.count / 64)
        let kind = value.kinds
        if let kinds = node.kinds, !kinds.contains(kind) {
            let found = kind == .fraction ? "a fraction" : value.kind
            return Failure(
                kinds.isEmpty
                    ? "the schema does not allow this" : "expected \(kinds), found \(found)")
        }
        if let values = node.values, values[try value.identity(&budget)] == nil {
            return Failure(
                "expected one of \(JSONValue.array(values.all.prefix(20).map(\.value)).compact.abridged)"
            )
        }
        for bound in node.bounds where bound.measure.kinds.contains(kind) {
            let count =
                value.text?.unicodeScalars.count ?? value.members?.count ?? value.elements?.count
            let size =
                count.map { BigDecimal($0) } ?? value.numberText.flatMap { BigDecimal(json: $0) }
                ?? .zero
            if !bound.admits(size) {
                return Failure("\(size.shortText.abridged) does not meet \(bound)")
            }
        }
        if let divisor = node.multipleOf,
            let number = value.numberText.flatMap({ BigDecimal(json: $0) })
        {
            try budget.spend(4 + number.digits.count / 8)
            if !number.isMultiple(of: divisor) {
                return Failure("expected a multiple of \(divisor.shortText)")
            }
        }
        if let pattern = node.pattern, let text = value.text,
            try !graph.patterns.occurs(pattern, in: text, &budget)
        {
            return Failure("the string does not match the pattern '\(pattern.abridged)'")
        }
        if let members = value.members, let failure = try missingProperty(of: members, node) {
            return failure
        }
        if node.hasUniqueItems, let elements = value.elements {
            var seen: Set<ExactString> = []
            for index in elements.indices
            where try !seen.insert(elements[index].identity(&budget)).inserted {
                return Failure("item \(index) repeats an earlier one")
            }
        }
        if let draft = node.metaSchema,
            let flaw = try JSONSchemaReader.flaw(of: value, as: draft, &budget)
        {
            return Failure("expected a schema (\(flaw))")
        }
        return nil
    }

    private mutating func missingProperty(of members: JSONMembers, _ node: JSONSchemaNode)
        throws(SchemaError) -> Failure?
    {
        try budget.spend(
            node.required.count + node.dependentRequired.all.count + node.dependentSchemas.all.count
        )
        if let name = node.required.first(where: { members[$0] == nil }) {
            return Failure("the required property '\(name.abridged)' is missing")
        }
        for (present, names) in node.dependentRequired.all where members[present] != nil {
            try budget.spend(names.count)
            guard let name = names.first(where: { members[$0] == nil }) else { continue }
            return Failure("'\(present.abridged)' needs the property '\(name.abridged)'")
        }
        return nil
    }

    // MARK: Subschemas

    private mutating func plan(_ frame: Frame) throws(SchemaError) {
        let node = frame.node
        var checks = node.allOf.map { Check(role: .all, node: $0) }
        if let (anchor, target) = node.dynamic {
            try budget.spend(stack.count * (1 + anchor.utf8.count / 64) / 4)
            let anchors = graph.dynamicAnchors
            let outermost = stack.lazy.compactMap { anchors[$0.node.resource][anchor] }.first
            checks.append(Check(role: .all, node: outermost ?? target))
        }
        if let members = frame.value.members {
            checks += try self.checks(of: members, node)
        } else if let elements = frame.value.elements {
            try budget.spend(elements.count / 8)
            for index in elements.indices {
                let inner = index < node.prefixItems.count ? node.prefixItems[index] : node.items
                if let inner { checks.append(Check(role: .part(index), node: inner)) }
                if let wanted = node.contains {
                    checks.append(Check(role: .contains(index), node: wanted.node))
                }
            }
        }
        for (index, choice) in node.choices.enumerated() {
            let branches = try candidates(for: frame.value, among: choice.branches)
            checks += branches.map { Check(role: .branch(index), node: $0) }
        }
        if let not = node.not { checks.append(Check(role: .not, node: not)) }
        if let condition = node.condition {
            checks.append(Check(role: .test, node: condition.test))
        }
        try budget.spend(checks.count / 2)
        frame.checks = checks
    }

    /// An enum with titles is a long choice of constants. One look-up rules out each of the others.
    private mutating func candidates(for value: JSONValue, among branches: [Int])
        throws(SchemaError) -> [Int]
    {
        guard branches.count > 8, value.members == nil, value.elements == nil else {
            return branches
        }
        let identity = try value.identity(&budget)
        try budget.spend(branches.count * (1 + identity.utf8.count / 64) / 8)
        let graph = graph
        return branches.filter { graph.nodes[$0].values.map { $0[identity] != nil } ?? true }
    }

    private mutating func checks(of members: JSONMembers, _ node: JSONSchemaNode)
        throws(SchemaError) -> [Check]
    {
        var checks: [Check] = []
        for (position, member) in members.enumerated() {
            try budget.spend(1 + member.name.utf8.count / 64)
            for inner in try graph.declared(for: member.name, in: node, &budget) ?? node
                .additionalProperties.map({ [$0] }) ?? []
            {
                checks.append(Check(role: .part(position), node: inner))
            }
            if let inner = node.propertyNames {
                checks.append(Check(role: .name(position), node: inner))
            }
            if let inner = node.dependentSchemas[member.name] {
                checks.append(Check(role: .all, node: inner))
            }
        }
        return checks
    }

    private func planUnevaluated(_ frame: Frame) {
        let inner =
            frame.value.members == nil
            ? frame.node.unevaluatedItems : frame.node.unevaluatedProperties
        guard let inner, frame.failure == nil else { return }
        for position in 0..<frame.count where !frame.evaluated.contains(position) {
            frame.checks.append(Check(role: .part(position), node: inner))
        }
    }

    /// Takes the verdict of the check that `frame` had under way.
    private mutating func receive(_ inner: Frame, in frame: Frame) throws(SchemaError) {
        let role = frame.checks[frame.position].role
        frame.position += 1
        var isInPlace = false
        switch role {
        case .all: (frame.failure, isInPlace) = (inner.failure, true)
        case .part(let position):
            frame.failure = inner.failure
            frame.failure?.path.append(frame.step(position))
            if graph.hasUnevaluated { frame.evaluated.insert(position) }
        case .name(let position):
            guard let failure = inner.failure else { break }
            let name = frame.step(position)
            frame.failure = Failure(
                "the name '\(name.abridged)' is not allowed: \(failure.reason())")
        case .contains(let position):
            guard inner.failure == nil else { break }
            frame.contained += 1
            if graph.hasUnevaluated, frame.node.contains?.evaluates == true {
                frame.evaluated.insert(position)
            }
        case .branch(let choice):
            isInPlace = true
            if inner.failure == nil { frame.matchingBranches[choice] += 1 }
            if inner.failure?.path.count ?? 0 > frame.deepestBranchFailure[choice]?.path.count ?? 0
            {
                frame.deepestBranchFailure[choice] = inner.failure
            }
        case .not:
            if inner.failure == nil {
                frame.failure = Failure("the value fits a schema under 'not'")
            }
        case .test:
            isInPlace = true
            guard let condition = frame.node.condition else { break }
            frame.checks.append(
                Check(role: .all, node: inner.failure == nil ? condition.then : condition.otherwise)
            )
        }
        guard isInPlace, inner.failure == nil else { return }
        try budget.spend(inner.evaluated.count / 4)
        frame.evaluated.formUnion(inner.evaluated)
    }

    /// The keywords that count the subschemas or items that fit.
    private func countFailure(of frame: Frame) -> Failure? {
        for (index, choice) in frame.node.choices.enumerated() {
            let keyword = choice.isExclusive ? "oneOf" : "anyOf"
            if frame.matchingBranches[index] == 0 {
                return frame.deepestBranchFailure[index]
                    ?? Failure("the value fits no alternative of \(keyword)")
            }
            if choice.isExclusive, frame.matchingBranches[index] > 1 {
                return Failure("the value fits more than one alternative of oneOf")
            }
        }
        guard let wanted = frame.node.contains, frame.value.elements != nil else { return nil }
        let found = BigDecimal(frame.contained)
        if found >= wanted.minimum, found <= wanted.maximum ?? found { return nil }
        return Failure(
            "too \(found < wanted.minimum ? "few" : "many") items fit 'contains': \(found)")
    }
}

extension JSONSchemaGraph {
    /// What `properties` and `patternProperties` ask of a name; nil if neither knows it.
    func declared(for name: String, in node: JSONSchemaNode, _ budget: inout SchemaBudget)
        throws(SchemaError) -> [Int]?
    {
        var found = node.properties[name].map { [$0] } ?? []
        for (pattern, inner) in node.patternProperties.all
        where try patterns.occurs(pattern, in: name, &budget) {
            found.append(inner)
        }
        return found.isEmpty ? nil : found
    }
}
