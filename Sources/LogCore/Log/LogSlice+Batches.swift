internal import ApusPrimitives
package import ApusRecordFormat

extension LogSlice {
    /// Reads the headers of the slice's whole batches in order, until `visit` returns false. Stops before a
    /// header that is damaged.
    package func forEachHeader(_ visit: (RecordBatchHeader) -> Bool) throws(LogError) {
        guard let region else { return }
        var scanner = BatchScanner(
            file: region.file, from: region.position, to: region.position + region.count,
            firstChunk: 1024)
        do throws(FileError) {
            while case .batch(let header) = try scanner.peek(), visit(header) {
                scanner.pass(header)
            }
        } catch {
            throw .io(error)
        }
    }
}
