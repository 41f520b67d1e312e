//! The backend for this host's Docker Engine.

use std::sync::Arc;

use barque_image::ImageRecipe;
use barque_runtime::Runtime;
use barque_runtime_docker::{DockerConfig, DockerRuntime};

use super::{Backend, IMAGE, Kind, tool};

pub(crate) struct Docker {
    config: DockerConfig,
    _logs: tempfile::TempDir,
}

impl Docker {
    pub(crate) async fn prepare() -> Self {
        let logs = tempfile::tempdir().expect("create a directory");
        let owner = format!("conformance-{}", std::process::id());
        let config = DockerConfig {
            owner,
            log_dir: logs.path().to_owned(),
            image_dir: logs.path().join("images"),
            ..DockerConfig::default()
        };

        let recipe = tool::recipe();
        let tar = rootfs(&recipe).expect("archive the image");
        let runtime = DockerRuntime::connect(config.clone()).await.expect("connect to Docker");
        runtime.import_image(IMAGE, tar.into(), &changes(&recipe)).await.expect("import the image");

        Self { config, _logs: logs }
    }
}

#[async_trait::async_trait]
impl Backend for Docker {
    fn kind(&self) -> Kind {
        Kind::Docker
    }

    async fn open(&self, host: &str) -> Result<Arc<dyn Runtime>, String> {
        // A separate owner isolates the case from others that share the Docker Engine.
        let owner = format!("{}-{host}", self.config.owner);
        let config = DockerConfig { owner, ..self.config.clone() };
        let runtime = DockerRuntime::connect(config).await.map_err(|error| error.to_string())?;
        Ok(Arc::new(runtime))
    }

    async fn clean_up(&self) {
        if let Ok(runtime) = DockerRuntime::connect(self.config.clone()).await
            && let Err(error) = runtime.remove_image(IMAGE).await
        {
            println!("failed to remove the suite's image: {error}");
        }
    }
}

fn rootfs(recipe: &ImageRecipe) -> std::io::Result<Vec<u8>> {
    let mut archive = tar::Builder::new(Vec::new());
    for file in &recipe.files {
        let mut header = tar::Header::new_gnu();
        header.set_mode(file.mode);
        header.set_size(file.contents.len() as u64);
        archive.append_data(&mut header, &file.path, file.contents.as_slice())?;
    }
    archive.into_inner()
}

fn changes(recipe: &ImageRecipe) -> Vec<String> {
    let list = |words: &[String]| serde_json::to_string(words).expect("strings serialize to JSON");
    let mut changes = vec![
        format!("ENTRYPOINT {}", list(&recipe.entry_point)),
        format!("CMD {}", list(&recipe.command)),
        format!("WORKDIR {}", recipe.working_directory),
    ];
    changes.extend(recipe.environment.iter().map(|(name, value)| format!("ENV {name}={value}")));
    changes
}
