//! `barque-shapegen` regenerates the shapes from the committed tables. `barque-shapegen SERVICE MODEL`
//! reduces a published `service-2.json(.gz)` to the table of SERVICE, and regenerates only its shapes.
//! `barque-shapegen managed-policies FILE` reduces AWS's managed policies.

use std::path::Path;

fn main() -> Result<(), barque_shapegen::Error> {
    let root = Path::new(concat!(env!("CARGO_MANIFEST_DIR"), "/../../.."));
    let arguments: Vec<String> = std::env::args().skip(1).collect();
    if let [service, model] = arguments.as_slice() {
        let table = match service.as_str() {
            "managed-policies" => barque_shapegen::managed_policies::reduce_file(root, Path::new(model))?,
            _ => barque_shapegen::reduce_file(root, service, Path::new(model))?,
        };
        println!("reduced {}", table.display());
    }
    let is_selected = |name: &str| arguments.first().is_none_or(|service| service == name);
    for path in barque_shapegen::render_matching(root, is_selected)? {
        println!("wrote {}", path.display());
    }
    Ok(())
}
