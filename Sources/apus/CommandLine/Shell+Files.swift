internal import ApusArguments
internal import ApusPrimitives

extension Shell {
    func text(ofFile path: String) throws(UsageError) -> String { try saved(path).string }

    /// A small file that a person saved. It may be a pipe.
    func saved(_ path: String) throws(UsageError) -> TypedText {
        do { return try files.readText(path, limit: 1 << 20) } catch {
            let advice = error.code == FileError.notText ? "" : "; name a file that you can read"
            throw UsageError(reason: "\(error)\(advice)")
        }
    }
}
