import LogCore

public func printSize(of orders: Topic) throws {
    var size = 0
    try orders.forEachRecord { record, key, value, headers in
        size += value?.byteCount ?? 0
        LogHeader.forEach(in: headers) { name, value in
            print(RecordBytes(copying: name), RecordBytes(copying: value) ?? "-")
        }
    }
    print(size, "bytes")
}
