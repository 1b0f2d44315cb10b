/// A scenario that could not be carried out, as a sentence.
struct BenchmarkFailed: Error, CustomStringConvertible {
    let description: String
    init(_ description: String) { self.description = description }
}
