internal import ApusClusterBackup
internal import ApusPrimitives

extension [KeptCopy] {
    /// One line for each copy.
    func write(to output: Output) {
        for copy in self {
            let names = copy.topicNames
            let more = names.count > 5 ? " and \(names.count - 5) more" : ""
            let what = names.isEmpty ? "only settings" : names.prefix(5).joined(separator: ", ")
            let size = Cell.bytes(copy.backup.byteCount).shown(isHuman: true)
            let time = UTCTime.text(copy.backup.time)
            output.write(
                "kept copy \(copy.number), as of \(time), \(size): \(what.printable)\(more)\n")
        }
    }
}

extension JSONObject {
    mutating func add(kept copies: [KeptCopy], _ output: Output) {
        add("kept", each: copies) { copy in
            var object = JSONObject(output)
            object.add("number", Int64(copy.number))
            object.add("time", copy.backup.time.rawValue)
            object.add("keptAt", copy.keptAt.rawValue)
            object.add("bytes", copy.backup.byteCount)
            object.add("topics", each: copy.topicNames) { output.writeJSON($0) }
            object.end(line: false)
        }
    }
}
