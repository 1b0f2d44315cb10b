internal import ApusPrimitives
internal import Glibc

/// libdeflate or libsnappy as this machine has it, loaded when asked for: the package links neither.
///
/// Unsafe throughout, as the libraries are C and found by name: each function is cast to the type that its
/// header gives it.
@safe final class CodecLibrary {
    /// Takes the input and the room for the output. Returns the output's size; nil for an error.
    private typealias Transform = (UnsafeRawBufferPointer, UnsafeMutableRawBufferPointer) -> Int?
    private typealias Input = UnsafeRawPointer?
    private typealias Output = UnsafeMutableRawPointer?

    let name: String
    private let packing: Transform
    private let unpacking: Transform
    private let output = ByteStorage(capacity: 1 << 20)

    private init(_ name: String, packing: @escaping Transform, unpacking: @escaping Transform) {
        self.name = name
        unsafe self.packing = packing
        unsafe self.unpacking = unpacking
    }

    private static func function<Function>(_ name: String, in file: String, _ type: Function.Type)
        -> Function?
    {
        guard let library = unsafe dlopen(file, RTLD_NOW | RTLD_LOCAL),
            let symbol = unsafe dlsym(library, name)
        else { return nil }
        return unsafe unsafeBitCast(symbol, to: type)
    }

    /// gzip, at zlib's usual level. nil on a machine without the library.
    static func deflate() -> CodecLibrary? {
        typealias NewPacker = @convention(c) (CInt) -> Output
        typealias NewUnpacker = @convention(c) () -> Output
        typealias Pack = @convention(c) (Output, Input, Int, Output, Int) -> Int
        typealias Unpack =
            @convention(c) (Output, Input, Int, Output, Int, UnsafeMutablePointer<Int>) -> CInt
        let file = "libdeflate.so.0"
        // The two contexts stay until the process ends.
        guard
            let packer = unsafe function("libdeflate_alloc_compressor", in: file, NewPacker.self)?(
                6),
            let unpacker = unsafe function(
                "libdeflate_alloc_decompressor", in: file, NewUnpacker.self)?(),
            let pack = unsafe function("libdeflate_gzip_compress", in: file, Pack.self),
            let unpack = unsafe function("libdeflate_gzip_decompress", in: file, Unpack.self)
        else { return nil }
        return unsafe CodecLibrary("libdeflate") { input, room in
            let size = unsafe pack(
                packer, input.baseAddress, input.count, room.baseAddress, room.count)
            return size > 0 ? size : nil
        } unpacking: { input, room in
            var size = 0
            let code = unsafe unpack(
                unpacker, input.baseAddress, input.count, room.baseAddress, room.count, &size)
            return code == 0 ? size : nil
        }
    }

    /// One raw block, as librdkafka writes it. nil on a machine without the library.
    static func snappy() -> CodecLibrary? {
        typealias Call = @convention(c) (Input, Int, Output, UnsafeMutablePointer<Int>) -> CInt
        func transform(_ name: String) -> Transform? {
            guard let call = unsafe function(name, in: "libsnappy.so.1", Call.self) else {
                return nil
            }
            return { input, room in
                var size = room.count
                let code = unsafe call(input.baseAddress, input.count, room.baseAddress, &size)
                return code == 0 ? size : nil
            }
        }
        guard let pack = unsafe transform("snappy_compress"),
            let unpack = unsafe transform("snappy_uncompress")
        else { return nil }
        return unsafe CodecLibrary("libsnappy", packing: pack, unpacking: unpack)
    }

    func compress(_ bytes: Bytes) throws(BenchmarkFailed) -> Bytes {
        unsafe try run(packing, on: bytes).detached
    }

    /// The result is valid until the next call.
    func decompress(_ bytes: Bytes) throws(BenchmarkFailed) -> Bytes {
        unsafe try run(unpacking, on: bytes)
    }

    private func run(_ transform: Transform, on bytes: Bytes) throws(BenchmarkFailed) -> Bytes {
        guard
            let size = unsafe bytes.withUnsafeBytes({ unsafe transform($0, output.unsafeMutable) })
        else { throw BenchmarkFailed("\(name) has failed") }
        return output.bytes(0..<size)
    }
}
