// The functions that a guest imports from the broker. The name of this file is that of their module.

export declare function host(request: usize, size: u32): u32;
export declare function host_fetch(into: usize): void;
