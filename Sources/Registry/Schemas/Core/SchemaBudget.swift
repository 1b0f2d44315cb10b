/// Bounds on schemas and data from outside.
package struct SchemaLimits: Sendable {
    /// Bytes of one schema's text.
    package var textBytes = 1 << 20
    /// Levels of nesting in a schema's text, in data, and in a chain of references. A function may
    /// recurse this deep only if that takes under 512 KiB of stack in a debug build.
    package var depth = 100
    /// Schemas that one schema refers to, directly or not.
    package var references = 1000
    /// Steps of one `SchemaBudget`. A step is about the work of visiting one value or type.
    package var steps = 5_000_000
    /// Bytes of one encoded or decoded key or value.
    package var outputBytes = 16 << 20
    /// Problems that one compatibility check reports.
    package var problems = 100

    package init() {}
}

/// The limits, and the steps that one request has left. Pass one budget to all calls of a request.
package struct SchemaBudget: Sendable {
    package let limits: SchemaLimits
    package private(set) var stepsLeft: Int

    package init(_ limits: SchemaLimits = SchemaLimits()) {
        self.limits = limits
        stepsLeft = limits.steps
    }

    package mutating func spend(_ steps: Int = 1) throws(SchemaError) {
        guard steps <= stepsLeft else {
            stepsLeft = 0
            throw SchemaError(.tooLarge, "this takes more than \(limits.steps) steps")
        }
        stepsLeft -= steps
    }

    /// - Parameter depth: 0 for the outermost level.
    package func check(depth: Int) throws(SchemaError) {
        guard depth <= limits.depth else {
            throw SchemaError(.tooLarge, "nested more than \(limits.depth) levels deep")
        }
    }

    package func check(outputBytes count: Int) throws(SchemaError) {
        guard count <= limits.outputBytes else {
            throw SchemaError(.tooLarge, "the result has more than \(limits.outputBytes) bytes")
        }
    }
}
